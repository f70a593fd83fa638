"""PyMySQL with TLS, at its default timeouts. tests/lab/src/drivers.rs describes the arguments and the output."""
import os
import random
import sys
import threading
import time

import pymysql

HOST, PAUSE_MS, *SLEEPS = sys.argv[1:]


def work(worker, sleep):
    link = None
    while True:
        row, began, error = random.getrandbits(52), time.time(), ""
        try:
            link = link or pymysql.connect(host=HOST, user="app", password="lab-app-pw", database="app", ssl={"verify_mode": False})
            with link.cursor() as cursor:
                cursor.execute("DO SLEEP(%s)", (sleep,))
                cursor.execute("INSERT INTO t VALUES (%s, 'PyMySQL', NOW(6))", (row,))
            link.commit()
        except pymysql.Error as failure:
            error, link = repr(failure.args), None
        os.write(1, f"{worker} {row} {began * 1000:.0f} {time.time() * 1000:.0f} {error}\n".encode())
        time.sleep(int(PAUSE_MS) / 1000)


for number, seconds in enumerate(SLEEPS):
    threading.Thread(target=work, args=(number, float(seconds))).start()
