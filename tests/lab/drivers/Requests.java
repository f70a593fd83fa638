// HikariCP and MariaDB Connector/J. frameworks.sh describes the input and the output.
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Scanner;

public class Requests {
    public static void main(String[] args) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:mariadb://" + args[0] + "/app?useSsl=true&trustServerCertificate=true");
        pool.setUsername("app");
        pool.setPassword("lab-app-pw");
        pool.setMaximumPoolSize(2);
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            try (Connection link = pool.getConnection(); Statement statement = link.createStatement()) {
                ResultSet rows = statement.execute(input.nextLine()) ? statement.getResultSet() : null;
                System.out.println(rows != null && rows.next() ? rows.getString(1) : "");
            } catch (SQLException failure) {
                System.out.println("error " + failure.getSQLState().substring(0, 2));
            }
        }
    }
}
