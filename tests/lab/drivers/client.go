// database/sql with TLS and prepared statements, at its default timeouts. tests/lab/src/drivers.rs describes the arguments and the output.
package main

import (
	"database/sql"
	"fmt"
	"math/rand"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
)

func insert(pool *sql.DB, sleep string, row int64) error {
	transaction, err := pool.Begin()
	if err != nil {
		return err
	}
	defer transaction.Rollback()
	if _, err = transaction.Exec("DO SLEEP(" + sleep + ")"); err != nil {
		return err
	}
	if _, err = transaction.Exec("INSERT INTO t VALUES (?, 'Go', NOW(6))", row); err != nil {
		return err
	}
	return transaction.Commit()
}

func main() {
	rand.Seed(time.Now().UnixNano())
	pause, _ := time.ParseDuration(os.Args[2] + "ms")
	pool, _ := sql.Open("mysql", "app:lab-app-pw@tcp("+os.Args[1]+":3306)/app?tls=skip-verify")
	pool.SetMaxIdleConns(len(os.Args))
	for worker, sleep := range os.Args[3:] {
		go func(worker int, sleep string) {
			for {
				row, began, text := rand.Int63n(1<<52), time.Now().UnixMilli(), ""
				if err := insert(pool, sleep, row); err != nil {
					text = err.Error()
				}
				fmt.Println(worker, row, began, time.Now().UnixMilli(), text)
				time.Sleep(pause)
			}
		}(worker, sleep)
	}
	select {}
}
