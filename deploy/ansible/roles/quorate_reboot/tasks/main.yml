# A guard is always strict, and pages on a failure. So only the hosts that have enabled rollouts get one.
- name: Ask whether rollouts are enabled
  ansible.builtin.command: systemctl is-enabled quorate-rollout.service
  register: quorate_reboot_enabled
  when:
    - quorate_reboot_guard | bool
    - quorate_reboot_has_plan | default(true)
  check_mode: false
  changed_when: false
  failed_when: false

- name: Take the node's turn
  ansible.builtin.include_tasks:
    file: >-
      {{ 'guard.yml' if quorate_reboot_enabled.stdout | default('') == 'enabled' else 'reserve.yml' }}
