# Installs and enrols the agent on every host of the inventory. See docs/guides/automation.md.
#
#   export QUORATE_TOKEN=...      # from `quorate token create --join`
#   ansible-playbook -i INVENTORY agents.yml -e quorate_agent_package=/path/to/quorate-agent.deb
- name: Monitor hosts with Quorate
  hosts: all
  become: true
  roles:
    - quorate_agent
