# The .deb or .rpm: a file on the control node, or an http(s) URL that the host downloads. If empty, the agent must be
# installed already.
quorate_agent_package: ""
# The checksum of a download, such as sha256:HEX.
quorate_agent_package_checksum: ""
# A join token. Hosts that are already enrolled need none.
quorate_agent_token: "{{ lookup('ansible.builtin.env', 'QUORATE_TOKEN') }}"
# The node's name. If empty, the host name.
quorate_agent_name: ""
# The content of /etc/quorate/agent.toml. If empty, the role leaves the file alone.
quorate_agent_config: ""
# Each variable quorate_agent_drop_in_NAME is the content of /etc/quorate/agent.d/NAME.toml. An empty one removes it.
