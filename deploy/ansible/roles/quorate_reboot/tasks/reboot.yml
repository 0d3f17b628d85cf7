- name: Reboot
  ansible.builtin.reboot:
    reboot_timeout: "{{ quorate_reboot_timeout }}"
