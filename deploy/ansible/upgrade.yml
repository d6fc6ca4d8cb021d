# Upgrades a running cluster one node at a time, waiting for each node to return:
#
#   wmall upgrade preflight
#   ansible-playbook -i inventory.ini -e package=wmall-store_0.5.0_amd64.deb deploy/ansible/upgrade.yml
#   wmall upgrade finalize        (after checking the cluster; until then you can reinstall the old package)
#
# `wmall` on the control machine needs a client configuration for the cluster.
- name: Upgrade the nodes
  hosts: metadata:data:validators
  become: true
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    role: >-
      {{ 'metadata-node' if 'metadata' in group_names else 'validator' if 'validators' in group_names else 'data-node' }}
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ package }}"
        dest: "/var/cache/{{ package | basename }}"
        mode: "0644"

    - name: Install the package without restarting the node
      ansible.builtin.apt:
        deb: "/var/cache/{{ package | basename }}"
        allow_downgrade: true

    - name: Wait until the node is safe to stop
      ansible.builtin.command: "wmall node ok-to-stop {{ node }}"
      delegate_to: localhost
      become: false
      register: asked
      until: asked.rc == 0
      retries: 120
      delay: 5
      changed_when: false
      when: role != 'validator'

    - name: Wait until all validators are connected
      ansible.builtin.command: &status
        cmd: runuser -u wmall -- wmall --config client.toml chain status -o json
        chdir: "/var/lib/wmall/{{ node }}"
      register: before
      until: before.rc == 0 and (before.stdout | from_json).validators[0].connected == (before.stdout | from_json).validators[0].validators
      retries: 600
      delay: 1
      changed_when: false
      when: role == 'validator'

    - name: Restart the service and wait until the node is ready
      ansible.builtin.systemd_service:
        name: "wmall-{{ role }}@{{ node }}"
        state: restarted

    - name: Wait until the validator is active
      ansible.builtin.command: *status
      register: chain
      until: chain.rc == 0 and (chain.stdout | from_json).validators[0].state == 'active'
      retries: 600
      delay: 1
      changed_when: false
      when: role == 'validator'
