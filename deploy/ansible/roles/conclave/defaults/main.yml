---
# The .deb or .rpm file on the control node. Another version than the installed one starts an upgrade.
conclave_package: ""
conclave_allow_downgrade: false
# How often the role asks for the status, 2 s apart, before it gives up on a healthy group.
conclave_retries: 45
# The directory on the first manager for the files of conclave init. It holds passwords and the key of the CA.
conclave_setup_dir: /root/conclave-setup

# The role reads the variables below only while it sets a new group up.

conclave_cluster: app1
# quorum, fenced or best_effort.
conclave_mode: quorum
# The inventory's name of today's primary.
conclave_primary: "{{ groups['conclave_servers'] | default([]) | first | default('') }}"
# In quorum mode: make a crashed primary a replica again, and then allow the next failover.
conclave_heal: true
# The writer's VIP, such as 192.0.2.100/24. Without one, the setup directory gets a bundle for Conclave's proxy.
conclave_vip: ""
# Run a binlog witness beside three of the managers.
conclave_witnesses: false
# Run conclave cluster harden --apply once the managers watch the cluster.
conclave_harden: true
# The managers' login on the database hosts: root, or a user with sudo without a password.
conclave_ssh_user: root
# The password of the replicas' account. Keep it in Ansible Vault.
conclave_replication_password: ""
# Create the managers' MySQL account. The mysql client must then work for root on the primary, without options.
conclave_create_account: true
# The password of that account. If it is empty, conclave init generates one.
conclave_mysql_password: ""
# Further arguments of conclave init, such as ["--reader-vip", "192.0.2.101/24"].
conclave_init_arguments: []

# Set these for each host.

# The name or address by which the managers and the servers reach the host.
conclave_address: "{{ ansible_host | default(inventory_hostname) }}"
conclave_mysql_port: 3306
# If it is empty, the host is a rack of its own.
conclave_rack: ""
