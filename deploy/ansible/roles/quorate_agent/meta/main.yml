galaxy_info:
  author: Quorate maintainers
  description: Installs, configures and enrols the Quorate agent
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
