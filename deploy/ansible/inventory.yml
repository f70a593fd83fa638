---
# The hosts of docs/tutorial.md. roles/conclave/defaults/main.yml explains each variable.
all:
  vars:
    ansible_pipelining: true
    conclave_package: conclave_0.3.0-1_amd64.deb
    conclave_cluster: app1
    conclave_mode: quorum
    conclave_primary: db1
    # conclave_vip: 192.0.2.100/24
    # conclave_witnesses: true
  children:
    # Three or five hosts in different racks. They need not be database hosts.
    conclave_managers:
      hosts:
        db1:
        db2:
        db3:
    conclave_servers:
      hosts:
        db1:
        db2:
        db3:
