// HikariCP and MariaDB Connector/J with TLS and prepared statements, at their default timeouts.
// tests/lab/src/drivers.rs describes the arguments and the output.
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.util.concurrent.ThreadLocalRandom;

public class Client {
    static void insert(HikariDataSource pool, double sleep, long row) throws Exception {
        try (Connection link = pool.getConnection();
                PreparedStatement wait = link.prepareStatement("DO SLEEP(?)");
                PreparedStatement insert = link.prepareStatement("INSERT INTO t VALUES (?, 'JDBC', NOW(6))")) {
            wait.setDouble(1, sleep);
            wait.execute();
            insert.setLong(1, row);
            insert.execute();
            link.commit();
        }
    }

    static void work(HikariDataSource pool, int worker, double sleep, long pauseMs) {
        while (true) {
            long row = ThreadLocalRandom.current().nextLong(1L << 52), began = System.currentTimeMillis();
            String error = "";
            try {
                insert(pool, sleep, row);
            } catch (Exception failure) {
                error = failure.toString().replace('\n', ' ');
            }
            System.out.println(worker + " " + row + " " + began + " " + System.currentTimeMillis() + " " + error);
            java.util.concurrent.locks.LockSupport.parkNanos(pauseMs * 1_000_000);
        }
    }

    public static void main(String[] args) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:mariadb://" + args[0] + "/app?useSsl=true&trustServerCertificate=true&useServerPrepStmts=true");
        pool.setUsername("app");
        pool.setPassword("lab-app-pw");
        pool.setAutoCommit(false);
        for (int at = 2; at < args.length; at++) {
            int worker = at - 2;
            double sleep = Double.parseDouble(args[at]);
            new Thread(() -> work(pool, worker, sleep, Long.parseLong(args[1]))).start();
        }
    }
}
