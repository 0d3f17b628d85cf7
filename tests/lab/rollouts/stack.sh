# shellcheck shell=bash
# The servers and packages of the cases, besides those of `stops`.

# shellcheck source=tests/lab/stops/stack.sh
. /opt/stops/stack.sh

# Usage: start_unit UNIT [FLAG...]. Unlike that of `stops`, it also enables the unit.
start_unit() {
  echo "$1" >> /etc/lab-units
  SYSTEMCTL_SKIP_SYSV=1 systemctl --quiet enable --no-reload "$1"
  systemctl start "$@"
}

# Usage: drop_in UNIT SETTING...
drop_in() {
  printf '%s\n' '[Service]' "${@:2}" | install -D -m 644 /dev/stdin "/etc/systemd/system/$1.service.d/lab.conf"
  systemctl daemon-reload
}

# Usage: rollout_file NAME LINE...
rollout_file() { printf '%s\n' "${@:2}" | install -D -m 644 /dev/stdin "/etc/quorate/rollout.d/$1.toml"; }

# Usage: publish VERSION [POSTINST]. Makes this version of the library `liblab` the only one in the host's repository.
publish() {
  local root=/var/tmp/liblab deb=/srv/apt/liblab.deb
  mkdir -p "$root/DEBIAN" /srv/apt
  install -D -m 644 /usr/lib/*/libBrokenLocale.so.1 "$root/usr/lib/liblab.so"
  printf '%s\n' 'Package: liblab' "Version: $1" 'Architecture: all' 'Maintainer: lab' 'Description: lab' > "$root/DEBIAN/control"
  printf '%s\n' '#!/bin/sh' "${2:-}" | install /dev/stdin "$root/DEBIAN/postinst"
  dpkg-deb -Znone --build "$root" "$deb" > /dev/null

  printf '%s\n' 'Filename: ./liblab.deb' "Size: $(stat -c %s "$deb")" "SHA256: $(sha256sum "$deb" | cut -d ' ' -f 1)" |
    cat "$root/DEBIAN/control" - > /srv/apt/Packages
  apt-get update -qq
}

installed_version() { dpkg-query --show liblab | cut -f 2; }

prepare_node() {
  touch /etc/lab-units
  # systemd-nspawn mounts it at each boot.
  echo '/lab /lab none bind,ro,nofail' >> /etc/fstab
  systemctl --quiet enable --no-reload quorate-agent

  # The agent's sandbox mounts /proc anew, which would show the boot ID of the shared kernel.
  local boot_id=/proc/sys/kernel/random/boot_id
  unit boot-id "/usr/bin/install -m 444 $boot_id /run/boot-id" Type=oneshot RemainAfterExit=yes
  drop_in quorate-agent "BindReadOnlyPaths=/run/boot-id:$boot_id" '[Unit]' After=boot-id.service

  echo 'deb [trusted=yes] file:/srv/apt ./' > /etc/apt/sources.list
  publish 1
  dpkg --install /srv/apt/liblab.deb > /dev/null
}

# Without a pre-vote, a member that returns can start an election, which would count as a move of the leader.
start_store() {
  drop_in etcd Environment=ETCD_PRE_VOTE=true "$@"
  start_etcd db
}

# The address moves only if its holder stops.
start_floating() { start_keepalived nopreempt; }

start_web() {
  start_unit nginx
  start_floating
}

start_drainable_balancer() { start_balancer global 'stats socket ipv4@0.0.0.0:9999 level admin'; }

add_drain_hook() {
  local script='"/usr/share/quorate-agent/scripts/haproxy-drain"' sockets='"lb-1:9999", "lb-2:9999"'
  rollout_file drain '[hook.haproxy]' "before = [$script, \"before\", $sockets]" "after = [$script, \"after\", $sockets]"
}

# Usage: start_sentinel MASTER
start_sentinel() {
  local master
  master=$(address_of "$1")
  printf '%s\n' 'bind 0.0.0.0' 'protected-mode no' 'appendonly yes' 'repl-diskless-sync-delay 0' >> /etc/redis/redis.conf
  [ "$1" = "$HOSTNAME" ] || echo "replicaof $master 6379" >> /etc/redis/redis.conf
  start_unit redis-server

  printf '%s\n' 'dir /var/lib/redis' 'logfile /var/log/redis/redis-sentinel.log' "sentinel monitor lab $master 6379 2" \
    'sentinel down-after-milliseconds lab 20000' 'sentinel failover-timeout lab 30000' > /etc/redis/sentinel.conf
  start_unit redis-sentinel
}

primary_sql() { psql -XqAt 'host=db-1,db-2,db-3 user=postgres target_session_attrs=read-write' -c "$1"; }

json_field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }

patroni_leader() { getent hosts "$(primary_sql 'SELECT inet_server_addr()')" | awk '{ print $2 }'; }

# Usage: term KIND. Prints the service's own counter that rises with each new leader.
term() {
  case $1 in
    etcd) curl -fsS -m 5 -d '{}' http://db-1:2379/v3/maintenance/status | json_field raftTerm ;;
    patroni) curl -fsS -m 5 "http://$(patroni_leader):8008/primary" | json_field timeline ;;
    sentinel) redis-cli -h db-1 -p 26379 sentinel master lab | sed -n '/^config-epoch$/ { n; p }' ;;
    keepalived) journalctl -u keepalived | awk '/Entering MASTER/ { count++ } END { print count + 0 }' ;;
  esac
}

writer() { /usr/bin/python3 -I /opt/rollouts/writer.py "$@"; }

# A clean shutdown also hands over quickly, so only this hook shows that the switchovers came first.
add_follower_hook() {
  printf '%s\n' '#!/bin/sh -ex' 'curl -fsS http://127.0.0.1:2379/metrics | grep "^etcd_server_is_leader 0"' \
    'redis-cli role | grep slave' '! curl -fs http://127.0.0.1:8008/primary' | install /dev/stdin /usr/local/bin/is-follower
  rollout_file follower '[hook.follower]' 'before = ["/usr/local/bin/is-follower"]'
}
