# The package stays here, so that the next run finds nothing to change.
- name: Create the package directory
  ansible.builtin.file:
    path: "{{ quorate_agent_file | dirname }}"
    state: directory
    owner: root
    group: root
    mode: "0755"
  register: quorate_agent_fetch_directory

- name: Fetch and install the package
  when: not (ansible_check_mode and quorate_agent_fetch_directory is changed)
  block:
    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ quorate_agent_package }}"
        dest: "{{ quorate_agent_file }}"
        mode: "0644"
      when: not quorate_agent_is_url | bool

    - name: Download the package
      ansible.builtin.get_url:
        url: "{{ quorate_agent_package }}"
        dest: "{{ quorate_agent_file }}"
        checksum: "{{ quorate_agent_package_checksum }}"
        # Without a checksum, only the content shows whether the URL has another version.
        force: "{{ quorate_agent_package_checksum | length == 0 }}"
        mode: "0644"
      when: quorate_agent_is_url | bool

    - name: Install the .deb
      ansible.builtin.apt:
        deb: "{{ quorate_agent_file }}"
      when: ansible_facts.pkg_mgr == 'apt'

    - name: Install the .rpm
      ansible.builtin.dnf:
        name: "{{ quorate_agent_file }}"
        state: present
        # The packages are not signed.
        disable_gpg_check: true
      when: ansible_facts.pkg_mgr != 'apt'
