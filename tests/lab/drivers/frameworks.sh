#!/usr/bin/env bash
# frameworks.sh FOLDER: installs WordPress, Django, Rails and HikariCP from Debian's packages, with one program for each. It needs root.
# A program takes the server's address. It runs each line of its input as one request, and prints the first value or "error".
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
cd "$1"

if [ ! -e installed ]; then
    needs=(php-cli php-mysql python3-django python3-mysqldb ruby-activerecord ruby-mysql2 libhikaricp-java libmariadb-java libslf4j-java)
    command -v javac >/dev/null || needs+=(default-jdk-headless)
    DEBIAN_FRONTEND=noninteractive apt-get install --quiet --yes --no-install-recommends "${needs[@]}"
    # An installation would bring a web server.
    apt-get download wordpress
    dpkg-deb --extract wordpress_*.deb wordpress
    touch installed
fi

cp "$here"/requests.{php,py,rb} .
[ Requests.class -nt "$here/Requests.java" ] || javac -cp /usr/share/java/HikariCP.jar -d . "$here/Requests.java"
