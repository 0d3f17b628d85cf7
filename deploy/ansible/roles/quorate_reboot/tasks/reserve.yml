# A host that fails keeps its reservation until that expires, because it may still be about to reboot.
- name: Reserve the node once it is safe to stop
  ansible.builtin.command:
    argv: >-
      {{ quorate_reboot_cli + ['nodes', 'maintenance', quorate_reboot_node | string, 'on', '--if-safe', '--wait',
         '--wait-timeout=' ~ quorate_reboot_wait, '--for=' ~ quorate_reboot_maintenance,
         '--reason=' ~ quorate_reboot_reason, '--output=json'] }}
  delegate_to: localhost
  become: false
  register: quorate_reboot_reservation
  changed_when: quorate_reboot_reservation.rc == 0

- name: Run the reboot tasks
  ansible.builtin.include_tasks: "{{ quorate_reboot_tasks }}"

- name: Release the node once it is back
  ansible.builtin.command:
    argv: >-
      {{ quorate_reboot_cli + ['nodes', 'maintenance', quorate_reboot_node | string, 'off', '--wait',
         '--wait-timeout=' ~ quorate_reboot_timeout ~ 's',
         '--holder=' ~ (quorate_reboot_reservation.stdout | from_json).holder] }}
  delegate_to: localhost
  become: false
  when: not ansible_check_mode
  changed_when: true
