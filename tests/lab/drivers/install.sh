#!/usr/bin/env bash
# install.sh FOLDER: installs four MySQL drivers from their registries, and builds the clients of this folder. It needs root.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
cd "$1"

if [ ! -e installed ]; then
    needs=(golang-go golang-github-go-sql-driver-mysql-dev libhikaricp-java libmariadb-java libslf4j-java)
    command -v javac >/dev/null || needs+=(default-jdk-headless)
    command -v npm >/dev/null || needs+=(npm)
    python3 -c 'import ensurepip' 2>/dev/null || needs+=(python3-venv)
    DEBIAN_FRONTEND=noninteractive apt-get install --quiet --yes --no-install-recommends "${needs[@]}"
    python3 -m venv python
    python/bin/pip install --quiet 'PyMySQL[rsa]==1.1.2' pytest
    # 0.9.3 is a release whose source archive has PyMySQL's own tests. Python's unittest replaces their unittest2.
    python/bin/pip download --quiet --no-deps --no-binary PyMySQL PyMySQL==0.9.3
    mkdir -p pymysql-source
    tar -xf PyMySQL-0.9.3.tar.gz -C pymysql-source --strip-components 1
    echo 'from unittest import *' >pymysql-source/unittest2.py
    npm install --silent --prefix . mysql2@3
    touch installed
fi

cp "$here"/client.{py,js} .
[ client-go -nt "$here/client.go" ] || GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE=$PWD/go-cache go build -o client-go "$here/client.go"
[ Client.class -nt "$here/Client.java" ] || javac -cp /usr/share/java/HikariCP.jar -d . "$here/Client.java"
