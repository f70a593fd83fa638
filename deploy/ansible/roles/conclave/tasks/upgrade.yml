---
- name: Report the upgrade that a real run would do on {{ conclave_target }}
  ansible.builtin.debug:
    msg: "A real run restarts the manager, the witness and the guard on {{ conclave_target }} with {{ conclave_package | basename }}."
  changed_when: true
  when: ansible_check_mode

- name: Upgrade {{ conclave_target }}
  vars:
    conclave_needs_calm: true
  when: not ansible_check_mode
  block:
    - name: Wait until the group can spare a host
      ansible.builtin.import_tasks: wait.yml

    - name: Install the new version
      ansible.builtin.import_tasks: install.yml
      when: hostvars[conclave_target].conclave_installs_later

    - name: Find the units that run a replaced program
      ansible.builtin.command:
        argv: [sh, -s, --, "{{ conclave_setup_dir }}"]
        stdin: "{{ lookup('ansible.builtin.file', 'survey-manager.sh') }}"
      delegate_to: "{{ conclave_target }}"
      register: conclave_resurvey
      changed_when: false

    - name: Restart those units
      ansible.builtin.systemd:
        name: "{{ item.value }}"
        state: restarted
      delegate_to: "{{ conclave_target }}"
      loop: "{{ {'manager': 'conclave', 'witness': 'conclave-witness', 'guard': 'conclave-guard'} | dict2items }}"
      when: (conclave_resurvey.stdout | from_json)[item.key] == 'outdated'

    - name: Wait until the host is back in the group
      ansible.builtin.import_tasks: wait.yml
