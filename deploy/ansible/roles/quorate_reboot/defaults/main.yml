# docs/reference/stops.md describes these variables.
quorate_reboot_node: "{{ quorate_agent_name | default(inventory_hostname, true) }}"
quorate_reboot_cli: [quorate]
quorate_reboot_tasks: reboot.yml
quorate_reboot_guard: true
quorate_reboot_soak: 30s
quorate_reboot_reason: rolling reboot
quorate_reboot_wait: 1h
quorate_reboot_timeout: 600
# The reboot module may take the timeout twice, for the boot and for its test command, and the release takes it once.
quorate_reboot_maintenance: "{{ 3 * (quorate_reboot_timeout | int) + 300 }}s"
