# `hostvars` lacks a role's defaults.
- name: Record each host's node
  ansible.builtin.set_fact:
    quorate_reboot_entry: { host: "{{ inventory_hostname }}", node: "{{ quorate_reboot_node | string }}" }

- name: Order the hosts
  run_once: true
  vars:
    quorate_reboot_entries: "{{ ansible_play_hosts | map('extract', hostvars, 'quorate_reboot_entry') | list }}"
  block:
    # A plan with blocked nodes exits with 1, and still has the order. An older CLI or aggregator prints no plan.
    - name: Ask for the plan
      ansible.builtin.command:
        argv: >-
          {{ quorate_reboot_cli + ['rollout', 'plan', 'reboot', '--output=json']
             + quorate_reboot_entries | map(attribute='node') | map('regex_replace', '^', '--node=') | list }}
      delegate_to: localhost
      become: false
      register: quorate_reboot_plan
      check_mode: false
      changed_when: false
      failed_when: false

    - name: Record whether there is a plan
      ansible.builtin.set_fact:
        quorate_reboot_has_plan: >-
          {{ quorate_reboot_plan.rc in [0, 1] and '"nodes"' in quorate_reboot_plan.stdout | default('') }}

    - name: Say why the inventory's order applies
      ansible.builtin.debug:
        msg: "There is no plan: {{ quorate_reboot_plan.stderr | default(quorate_reboot_plan.msg, true) }}"
      when: not quorate_reboot_has_plan

    - name: Add the hosts of the plan
      ansible.builtin.add_host:
        name: "{{ (quorate_reboot_entries | selectattr('node', 'eq', item.node) | first).host }}"
        groups: quorate_reboot_order
      loop: "{{ (quorate_reboot_plan.stdout | from_json).nodes if quorate_reboot_has_plan else [] }}"
      loop_control:
        label: "{{ item.node }}"
      changed_when: false

    - name: Add the other hosts
      ansible.builtin.add_host:
        name: "{{ item }}"
        groups: quorate_reboot_order
      loop: "{{ ansible_play_hosts | reject('in', groups.quorate_reboot_order | default([])) | list }}"
      changed_when: false
