# Files can conflict with each other, so they are checked together, and the previous ones are restored on an error.
- name: Write and check the files
  when: quorate_agent_config | length > 0 or quorate_agent_drop_ins | length > 0
  block:
    - name: Create the directory of drop-in files
      ansible.builtin.file:
        path: /etc/quorate/agent.d
        state: directory
        owner: root
        group: root
        mode: "0755"

    - name: Keep the previous files
      ansible.builtin.shell: rm -rf .previous && mkdir -m 700 .previous && cp -a $(ls -d agent.toml agent.d) .previous
      args: {chdir: /etc/quorate}
      changed_when: false
      register: quorate_agent_previous

    - name: Write the configuration
      ansible.builtin.copy:
        content: "{{ quorate_agent_config }}"
        dest: /etc/quorate/agent.toml
        owner: root
        group: root
        mode: "0644"
      when: quorate_agent_config | length > 0
      notify: Restart quorate-agent

    - name: Write the drop-in files
      ansible.builtin.copy:
        content: "{{ lookup('ansible.builtin.vars', item) }}"
        dest: "/etc/quorate/agent.d/{{ item | replace('quorate_agent_drop_in_', '', 1) }}.toml"
        owner: root
        group: quorate-agent
        mode: "0640"
      loop: "{{ quorate_agent_drop_ins }}"
      when: lookup('ansible.builtin.vars', item) | default('', true) | length > 0
      notify: Reload quorate-agent

    - name: Remove the drop-in files whose variable is empty
      ansible.builtin.file:
        path: "/etc/quorate/agent.d/{{ item | replace('quorate_agent_drop_in_', '', 1) }}.toml"
        state: absent
      loop: "{{ quorate_agent_drop_ins }}"
      when: lookup('ansible.builtin.vars', item) | default('', true) | length == 0
      notify: Reload quorate-agent

    # An agent that is too old for `discover` would ignore the drop-in files.
    - name: Check the files
      ansible.builtin.shell: >-
        {{ 'quorate-agent discover --help > /dev/null &&' if quorate_agent_drop_ins else '' }}
        quorate-agent check-config --config /etc/quorate/agent.toml
      changed_when: false

  rescue:
    - name: Restore the previous files
      ansible.builtin.shell: rm -rf agent.toml agent.d && mv .previous/* .
      args: {chdir: /etc/quorate}
      when: quorate_agent_previous.rc | default(1) == 0
      changed_when: false

    - name: Report the error
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg) }}"

  always:
    - name: Remove the copy of the previous files
      ansible.builtin.file:
        path: /etc/quorate/.previous
        state: absent
      changed_when: false
