- name: Install the package
  ansible.builtin.import_tasks: install.yml
  when: quorate_agent_package | length > 0
  vars:
    quorate_agent_is_url: "{{ quorate_agent_package is match('https?://') }}"
    quorate_agent_file: "/var/cache/quorate-packages/quorate-agent.{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"

- name: Set up the agent
  # In check mode, a new host has no program to run.
  when: not (ansible_check_mode and quorate_agent_fetch_directory is changed)
  block:
    - name: Check that the agent is installed
      ansible.builtin.command: sh -c 'command -v quorate-agent || ! echo "Set quorate_agent_package to the path or URL of its .deb or .rpm."'
      changed_when: false

    - name: Configure the agent
      ansible.builtin.import_tasks: configure.yml
      vars:
        quorate_agent_drop_ins: "{{ query('ansible.builtin.varnames', '^quorate_agent_drop_in_.') }}"

    - name: Look for the node's key
      ansible.builtin.stat:
        path: /var/lib/quorate-agent/agent.key
        get_checksum: false
      register: quorate_agent_key

    - name: Enrol the node
      ansible.builtin.import_tasks: enrol.yml
      # With a token, a node that was forgotten or has expired joins again.
      when: quorate_agent_token | length > 0 or not quorate_agent_key.stat.exists

    - name: Start the service
      ansible.builtin.systemd:
        name: quorate-agent
        enabled: true
        state: started
      register: quorate_agent_service
