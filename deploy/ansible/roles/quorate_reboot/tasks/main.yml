# A guard is always strict, so it would refuse stops that another installation permits.
- name: Ask whether stops are strict
  ansible.builtin.command:
    argv: "{{ quorate_reboot_cli + ['stops', '--output=json'] }}"
  delegate_to: localhost
  become: false
  register: quorate_reboot_stops
  when:
    - quorate_reboot_guard | bool
    - quorate_reboot_has_plan | default(true)
  check_mode: false
  changed_when: false
  failed_when: false

- name: Ask whether the agent has a guard
  ansible.builtin.command: quorate-agent guard --help
  register: quorate_reboot_help
  when:
    - quorate_reboot_stops.rc | default(1) == 0
    - (quorate_reboot_stops.stdout | from_json).strict
  check_mode: false
  changed_when: false
  failed_when: false

- name: Take the node's turn
  ansible.builtin.include_tasks: >-
    {{ 'guard.yml' if '--begin' in quorate_reboot_help.stdout | default('') else 'reserve.yml' }}
