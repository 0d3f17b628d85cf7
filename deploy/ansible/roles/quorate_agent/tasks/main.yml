- name: Install the package
  ansible.builtin.import_tasks: install.yml
  vars:
    quorate_agent_is_url: "{{ quorate_agent_package is match('https?://') }}"
    quorate_agent_file: "/var/cache/quorate-packages/quorate-agent.{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"

- name: Set up the agent
  # In check mode, a new host has no program to run.
  when: not (ansible_check_mode and quorate_agent_fetch_directory is changed)
  block:
    - name: Write the configuration
      ansible.builtin.copy:
        content: "{{ quorate_agent_config }}"
        dest: /etc/quorate/agent.toml
        owner: root
        group: root
        mode: "0644"
        validate: quorate-agent check-config --config %s
      when: quorate_agent_config | length > 0
      notify: Restart quorate-agent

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
