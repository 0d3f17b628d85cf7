# docs/maintenance.md describes these variables.
quorate_reboot_node: "{{ quorate_agent_name | default(inventory_hostname, true) }}"
quorate_reboot_cli: [quorate]
quorate_reboot_tasks: reboot.yml
quorate_reboot_reason: rolling reboot
quorate_reboot_wait: 1h
quorate_reboot_timeout: 600
quorate_reboot_maintenance: 30m
