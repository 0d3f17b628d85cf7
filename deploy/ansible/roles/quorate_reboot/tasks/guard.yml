- name: Wait for the turn, and hand the node's services over
  ansible.builtin.command:
    argv:
      - quorate-agent
      - guard
      - --begin
      - --wait-timeout={{ quorate_reboot_wait }}
      - --step-timeout={{ quorate_reboot_maintenance }}
      - --soak={{ quorate_reboot_soak }}
  changed_when: true

- name: Run the reboot tasks
  ansible.builtin.include_tasks: "{{ quorate_reboot_tasks }}"

- name: Wait for the proof that the node is back
  ansible.builtin.command: quorate-agent guard --end --step-timeout={{ quorate_reboot_maintenance }} --soak={{ quorate_reboot_soak }}
  changed_when: true
