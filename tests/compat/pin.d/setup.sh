# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# The made-up host, and the configuration of the programs.

# Replaces the kernel files that the agent reads.
fake_host() {
  hostname n1
  ip link set lo up
  echo 00000000-0000-4000-8000-000000000001 > boot_id
  host_values 0
  mount --bind boot_id /proc/sys/kernel/random/boot_id
  mount --bind loadavg /proc/loadavg
  mount --bind meminfo /proc/meminfo
  for ((tick = 1; ; tick++)); do host_values "$tick" && sleep 1; done &
}

# Overwrites in place, at a constant length, so that the agent never reads an empty file.
host_values() {
  printf '%d.%02d 0.50 0.25 1/100 1000\n' $(($1 % 7)) $(($1 * 37 % 100)) 1<> loadavg
  printf 'MemTotal: 8000000 kB\nMemFree: %d kB\nMemAvailable: 6000000 kB\n' $((4000000 + $1 * $1 % 9973)) 1<> meminfo
}

configure() {
  cat > agent.toml <<'TOML'
budget = { cpu = "0%", memory = "0B" }
logs.file = [{ name = "app", paths = ["/mnt/app.log"], labels = { service = "shop" } }]
[sample]
process = { top = 0, watch = ["quorate-agent"] }
disabled = [
  "arp", "bonding", "btrfs", "cgroup", "conntrack", "cpu", "cpufreq", "diskstats", "dmi", "edac", "entropy",
  "fibrechannel", "filefd", "filesystem", "hwmon", "infiniband", "ipvs", "mdadm", "netclass", "netstat", "network",
  "nfs", "nfsd", "nvme", "os", "powersupplyclass", "pressure", "rapl", "schedstat", "selinux", "sockstat", "softnet",
  "systemd", "tapestats", "thermal_zone", "time", "timex", "udp_queues", "uname", "vmstat", "watchdog", "xfs", "zfs",
]
TOML
  cat > aggregator.toml <<'TOML'
[rules]
files = ["/mnt/rules.toml"]
disabled = ["NodeDown", "NodeStopped", "MassLoss", "QuorumLost", "QuorumAtRisk", "ClockSkew"]
[notify]
egress.allow = ["127.0.0.1/32"]
receiver.file.log.path = "/mnt/notifications.log"
receiver.hook.webhook.url = "http://127.0.0.1:9/"
route = [
  { name = "hook", match = ['alertname="Undelivered"'], receivers = ["hook"] },
  { name = "file", receivers = ["file"] },
]
TOML
  cat > export.toml <<'TOML'
[export.samples]
url = "http://127.0.0.1:8444/api/v1/write"
authorization.credentials_file = "/mnt/remote-token"
flush_delay = "1s"
initial_backfill = "2d"
[export.logs]
url = "http://127.0.0.1:8444/loki/api/v1/push"
authorization.credentials_file = "/mnt/remote-token"
initial_backfill = "2d"
TOML
  cat aggregator.toml export.toml > exporting.toml
  touch rules.toml
}

add_rule_file() {
  cat > rules.toml <<'TOML'
[[rule]]
name = "Firing"
expr = "vector(42)"
interval = "1s"
severity = "critical"
labels.team = "db"
annotations.summary = "The value is {{ $value }}"

[[rule]]
name = "Acknowledged"
expr = "node_memory_MemTotal_bytes > 0"
interval = "1s"
severity = "critical"
TOML
}
