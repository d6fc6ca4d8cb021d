# Installs and starts the nodes of a new cluster:
#
#   wmall cluster init --dir mycluster --metadata … --data …        (docs/guides/install.md)
#   ansible-playbook -i inventory.ini deploy/ansible/install.yml --limit metadata:data
#
# Once the store is running and has a pool, install the validators with the same playbook:
#
#   wmall --config mycluster/client.toml chain init --dir mycluster --validator …        (docs/guides/validator.md)
#   ansible-playbook -i inventory.ini deploy/ansible/install.yml --limit validators
#
# The playbook is safe to rerun: it does not overwrite an existing node directory.
- name: Install the nodes
  hosts: metadata:data:validators
  become: true
  gather_facts: false
  vars:
    role: >-
      {{ 'metadata-node' if 'metadata' in group_names else 'validator' if 'validators' in group_names else 'data-node' }}
    home: "/var/lib/wmall/{{ node }}"
  tasks:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ package }}"
        dest: "/var/cache/{{ package | basename }}"
        mode: "0644"

    - name: Install the package
      ansible.builtin.apt:
        deb: "/var/cache/{{ package | basename }}"

    - name: Check whether the node's directory exists
      ansible.builtin.stat:
        path: "{{ home }}"
      register: folder

    - name: Copy the node's configuration and identity
      ansible.builtin.copy:
        src: "{{ cluster }}/nodes/{{ node }}/"
        dest: "{{ home }}/"
        owner: wmall
        group: wmall
        mode: "0600"
        directory_mode: "0700"
      when: not folder.stat.exists

    # A fresh `data` directory records that the key has never voted, so it must be deployed only once.
    - name: Remove the local copy of the validator's data directory
      ansible.builtin.file:
        path: "{{ cluster }}/nodes/{{ node }}/data"
        state: absent
      delegate_to: localhost
      become: false
      when: role == 'validator' and not folder.stat.exists

    - name: Initialise the node
      ansible.builtin.command:
        cmd: "runuser -u wmall -- wmall --config {{ role }}.toml {{ role }} init"
        chdir: "{{ home }}"
        # `chain init` creates a validator's `data`. A validator that is deployed again has none, and must rejoin to vote.
        creates: "{{ home ~ '/data' if role == 'validator' else omit }}"
      when: not folder.stat.exists

    - name: Restrict the validator's key to root; systemd passes it as a credential
      ansible.builtin.file:
        path: "{{ home }}/validator.key"
        owner: root
        group: root
        mode: "0600"
      when: role == 'validator' and not folder.stat.exists

    - name: Enable and start the service
      ansible.builtin.systemd_service:
        name: "wmall-{{ role }}@{{ node }}"
        enabled: true
        state: started
