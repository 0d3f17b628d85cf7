# Reboots each host once enough other voters pass their check. Read docs/operate/maintenance.md first for what that misses.
#
#   ansible-playbook -i INVENTORY rolling-reboot.yml --limit db
#
# The control node needs the `quorate` CLI with an operator's credential.
- name: Reboot hosts while enough votes remain
  hosts: all
  become: true
  gather_facts: false
  serial: "{{ quorate_reboot_serial | default(1) }}"
  # In lockstep, a host that holds a reservation would wait for those that wait for it.
  strategy: host_pinned
  roles:
    - quorate_reboot
