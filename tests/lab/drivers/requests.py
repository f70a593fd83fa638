"""Django with persistent connections. frameworks.sh describes the input and the output."""

import sys

from django import db
from django.conf import settings
from django.core import signals

LOGIN = {"HOST": sys.argv[1], "NAME": "app", "USER": "app", "PASSWORD": "lab-app-pw"}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.mysql", "CONN_MAX_AGE": None, **LOGIN}})
for sql in sys.stdin:
    signals.request_started.send(None)
    try:
        with db.connection.cursor() as cursor:
            cursor.execute(sql)
            print(*cursor.fetchone() or (), flush=True)
    except db.Error as error:
        print("error", type(error).__name__, flush=True)
    signals.request_finished.send(None)
