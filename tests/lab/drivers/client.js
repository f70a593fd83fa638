// A mysql2 pool with TLS and prepared statements, at its default timeouts. tests/lab/src/drivers.rs describes the arguments and the output.
const mysql = require("mysql2/promise");

const [host, pauseMs, ...sleeps] = process.argv.slice(2);
const pool = mysql.createPool({ host, user: "app", password: "lab-app-pw", database: "app", ssl: { rejectUnauthorized: false } });

async function work(sleep, worker) {
  for (;;) {
    const [row, began] = [Math.floor(Math.random() * 2 ** 52), Date.now()];
    let [link, error] = [null, ""];
    try {
      link = await pool.getConnection();
      await link.beginTransaction();
      await link.execute("DO SLEEP(?)", [Number(sleep)]);
      await link.execute("INSERT INTO t VALUES (?, 'mysql2', NOW(6))", [String(row)]);
      await link.commit();
      link.release();
    } catch (failure) {
      error = `${failure.code} ${failure.message}`;
      link?.destroy();
    }
    console.log(`${worker} ${row} ${began} ${Date.now()} ${error}`);
    await new Promise((done) => setTimeout(done, Number(pauseMs)));
  }
}

sleeps.forEach(work);
