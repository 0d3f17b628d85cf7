#cloud-config
# Installs and enrols the agent at first boot, on Debian or Ubuntu. See docs/guides/automation.md.
# Fill in the three placeholders: the URL of the package, its checksum and a join token.

write_files:
  # In a file, the token stays out of the process list and the output log.
  - path: /run/quorate-token
    permissions: "0600"
    content: JOIN_TOKEN

runcmd:
  - |
    (
      set -e
      work=$(mktemp -d)
      trap 'rm -rf "$work" /run/quorate-token' EXIT
      chmod 755 "$work"
      curl -fsSL --retry 10 --retry-all-errors -o "$work/quorate-agent.deb" 'PACKAGE_URL'
      echo "PACKAGE_SHA256  $work/quorate-agent.deb" | sha256sum --check --quiet
      DEBIAN_FRONTEND=noninteractive apt-get install -y -o DPkg::Lock::Timeout=300 "$work/quorate-agent.deb"

      # The aggregator may be restarting. Enrolment is safe to repeat.
      for delay in 15 30 60 120 300; do
        quorate-agent enroll --token-file /run/quorate-token && exit
        sleep "$delay"
      done
      quorate-agent enroll --token-file /run/quorate-token
    )
