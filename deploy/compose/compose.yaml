# A trial on one machine: three MySQL servers, three managers with their web page, and a proxy. See docs/operating/containers.md.
name: conclave

# An engine can lose a query while a container starts or stops. The resolver would then wait for 5 s.
x-dns: &dns ["timeout:1"]

x-mysql: &mysql
  image: conclave-trial-mysql
  pull_policy: never
  dns_opt: *dns

x-conclave: &conclave
  image: conclave-trial
  pull_policy: never
  dns_opt: *dns

x-server: &server
  <<: *mysql
  # After SIGTERM, a primary answers OK to commits that no replica has.
  stop_signal: SIGKILL
  # mysqld ends after a clone, and the engine must start it again.
  restart: unless-stopped
  depends_on:
    passwords: { condition: service_completed_successfully }

x-manager: &manager
  <<: *conclave
  command: [manager]
  restart: unless-stopped
  depends_on:
    init: { condition: service_completed_successfully }

services:
  db1:
    <<: *server
    hostname: db1
    command: [server, "1"]
    volumes: ["db1:/var/lib/mysql", "passwords:/passwords:ro"]
  db2:
    <<: *server
    hostname: db2
    command: [server, "2"]
    volumes: ["db2:/var/lib/mysql", "passwords:/passwords:ro"]
  db3:
    <<: *server
    hostname: db3
    command: [server, "3"]
    volumes: ["db3:/var/lib/mysql", "passwords:/passwords:ro"]

  m1:
    <<: *manager
    hostname: m1
    ports: ["127.0.0.1:7380:7380"]
    volumes: ["m1:/var/lib/conclave", "m1-config:/etc/conclave"]
  m2:
    <<: *manager
    hostname: m2
    ports: ["127.0.0.1:7381:7380"]
    volumes: ["m2:/var/lib/conclave", "m2-config:/etc/conclave"]
  m3:
    <<: *manager
    hostname: m3
    ports: ["127.0.0.1:7382:7380"]
    volumes: ["m3:/var/lib/conclave", "m3-config:/etc/conclave"]

  proxy:
    <<: *conclave
    hostname: proxy
    command: [proxy]
    restart: unless-stopped
    ports: ["127.0.0.1:13306:3306"]
    volumes: ["proxy:/var/lib/conclave", "proxy-config:/etc/conclave"]
    depends_on:
      protect: { condition: service_completed_successfully }

  # The mysql client, as the account "app" and through the proxy: docker compose run --rm sql
  sql:
    <<: *mysql
    profiles: [client]
    entrypoint: [trial, client]
    volumes: ["passwords:/passwords:ro"]

  # These steps run in this order, and end. They change nothing after the first start.
  passwords:
    <<: *mysql
    build: { context: ., dockerfile: mysql.Containerfile }
    command: [passwords]
    volumes: ["passwords:/passwords"]
  replicate:
    <<: *mysql
    command: [replicate]
    volumes: ["passwords:/passwords"]
    depends_on: [db1, db2, db3]
  init:
    <<: *conclave
    build: { context: ../.., dockerfile: deploy/Containerfile, target: trial, args: { PROFILE: quickstart } }
    command: [init]
    user: root
    volumes:
      - passwords:/passwords:ro
      - authority:/authority
      - m1:/bundles/m1
      - m2:/bundles/m2
      - m3:/bundles/m3
      - proxy:/bundles/proxy
    depends_on:
      replicate: { condition: service_completed_successfully }
  protect:
    <<: *conclave
    command: [protect]
    volumes: ["m1:/var/lib/conclave", "m1-config:/etc/conclave"]
    depends_on: [m1, m2, m3]

volumes:
  { passwords, authority, db1, db2, db3, m1, m2, m3, m1-config, m2-config, m3-config, proxy, proxy-config }
