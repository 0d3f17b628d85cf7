# Reboots each host once its cluster can spare it. See docs/maintenance.md.
#
#   ansible-playbook -i INVENTORY rolling-reboot.yml --limit db
#
# The control node needs the `quorate` CLI with an operator's credential.
- name: Reboot hosts without losing a quorum
  hosts: all
  become: true
  gather_facts: false
  serial: "{{ quorate_reboot_serial | default(1) }}"
  # In lockstep, a host that holds a reservation would wait for those that wait for it.
  strategy: host_pinned
  roles:
    - quorate_reboot
