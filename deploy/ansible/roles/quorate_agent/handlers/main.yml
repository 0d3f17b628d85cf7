# Not a reload, because some keys take effect only at startup. A service that the role has just started is current.
- name: Restart quorate-agent
  ansible.builtin.systemd:
    name: quorate-agent
    state: restarted
  when: quorate_agent_service.status.ActiveState | default('') == 'active'

- name: Reload quorate-agent
  ansible.builtin.systemd:
    name: quorate-agent
    state: reloaded
  when: quorate_agent_service.status.ActiveState | default('') == 'active'
