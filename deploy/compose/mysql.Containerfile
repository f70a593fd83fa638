# MySQL for the trial of compose.yaml. Debian has MySQL only in its unstable release.

FROM docker.io/library/debian:sid-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends mysql-server-core mysql-client-core \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --no-create-home --user-group --home-dir /var/lib/mysql mysql \
    && install -d -o mysql -g mysql /var/lib/mysql /run/mysqld /passwords
COPY my.cnf /etc/my.cnf
COPY mysql.sh /usr/local/bin/trial
RUN chmod 644 /etc/my.cnf && chmod 755 /usr/local/bin/trial
USER mysql
ENTRYPOINT ["trial"]
