# An aggregator, and an agent that monitors this Linux host. See docs/reference/installation.md.
#
#   docker compose -f deploy/docker/compose.yaml up -d
#   docker compose -f deploy/docker/compose.yaml exec aggregator quorate status
name: quorate

x-common: &common
  restart: unless-stopped
  # The agent measures the host's interfaces, and the aggregator limits connections by source address.
  network_mode: host
  uts: host
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  aggregator:
    <<: *common
    image: quorate-aggregator
    pull_policy: build
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: aggregator}
    environment:
      # The names that nodes use to reach this host, separated by commas. Only the first start reads it.
      INIT_ADDRESS: ${INIT_ADDRESS:-}
      TOKEN_FILE: /var/lib/quorate-join/token
    volumes:
      - aggregator:/var/lib/quorate-aggregator
      - log:/var/log/quorate
      - join:/var/lib/quorate-join
      # - ./aggregator.toml:/etc/quorate/aggregator.toml:ro
      # - ./rules.d:/etc/quorate/rules.d:ro
    tmpfs: [/tmp]
    stop_grace_period: 30s
    ulimits: {nofile: 65536}

  agent:
    <<: *common
    image: quorate-agent
    pull_policy: build
    build: {context: ../.., dockerfile: deploy/docker/Dockerfile, target: agent}
    command: [run, --path.procfs=/host/proc, --path.sysfs=/host/sys, --path.rootfs=/host]
    depends_on:
      aggregator: {condition: service_healthy}
    environment:
      # Needed only to enrol after the first join token has expired.
      QUORATE_TOKEN: ${QUORATE_TOKEN:-}
      TOKEN_FILE: /var/lib/quorate-join/token
    pid: host
    volumes:
      - agent:/var/lib/quorate-agent
      - join:/var/lib/quorate-join:ro
      # rslave shows filesystems that the host mounts later.
      - /:/host:ro,rslave
    stop_grace_period: 15s

volumes:
  aggregator:
  agent:
  log:
  join:
