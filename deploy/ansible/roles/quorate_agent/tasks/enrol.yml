- name: Check that a token is given
  ansible.builtin.assert:
    that: quorate_agent_token | length > 0
    fail_msg: This host is not enrolled. Set QUORATE_TOKEN or quorate_agent_token to a token from `quorate token create --join`.
    quiet: true

# Standard input keeps the token out of the process list, and no_log keeps it out of Ansible's output and the journal.
- name: Exchange the token for a certificate
  ansible.builtin.command:
    argv: "{{ ['quorate-agent', 'enroll', '--token-file', '-', '--no-start']
      + (['--name', quorate_agent_name] if quorate_agent_name else []) }}"
    stdin: "{{ quorate_agent_token }}"
  no_log: true
  register: quorate_agent_enrolment
  changed_when: quorate_agent_enrolment.rc == 0 and 'Already enrolled' not in quorate_agent_enrolment.stdout
  failed_when: false
  notify: Restart quorate-agent

# no_log would hide the reason.
- name: Report a failed enrolment
  ansible.builtin.fail:
    msg: "{{ quorate_agent_enrolment.stderr or quorate_agent_enrolment.msg }}"
  when: not ansible_check_mode and quorate_agent_enrolment.rc != 0
