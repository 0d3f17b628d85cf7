# shellcheck shell=bash
# The servers and clients of the cases. The functions of defaults/servers.sh are loaded first.

for file in /opt/stops/servers/*.sh; do
  # shellcheck source=/dev/null
  . "$file"
done

# Usage: start_unit UNIT [FLAG...]. Starts a unit, and lists it among those that stop with the host.
start_unit() {
  echo "$1" >> /etc/lab-units
  systemctl start "$@"
}

# Usage: application NAME [ARGUMENT...]. Runs NAME.py under a user of its own.
application() {
  useradd --system "$1"
  unit "$1" "/usr/bin/python3 -I /opt/stops/$1.py ${*:2}" "User=$1"
  start_unit "$1"
}

address_of() { getent hosts "$1" | cut -d ' ' -f 1; }

get() { curl -fsS -m 3 -o /dev/null "$@"; }

start_tools() {
  start_unit ssh
  start_unit prometheus-node-exporter
}

# Usage: visit_tools HOST...
visit_tools() {
  local host
  for host; do
    get "http://$host:9100/"
    head -n 1 < "/dev/tcp/$host/22"
  done
}

# Usage: start_etcd PREFIX. The members are PREFIX-1 to PREFIX-3.
start_etcd() {
  local url members='' number
  url=http://$(hostname -i)
  for number in 1 2 3; do members+=",$1-$number=http://$(address_of "$1-$number"):2380"; done
  printf 'ETCD_%s\n' "LISTEN_PEER_URLS=$url:2380" "INITIAL_ADVERTISE_PEER_URLS=$url:2380" "INITIAL_CLUSTER=${members#,}" \
    LISTEN_CLIENT_URLS=http://0.0.0.0:2379 "ADVERTISE_CLIENT_URLS=$url:2379" HEARTBEAT_INTERVAL=200 ELECTION_TIMEOUT=2000 \
    > /etc/default/etcd
  start_unit etcd --no-block
}

etcd_write() {
  local number
  for number in 1 2 3; do
    get -m 2 -d '{"key": "YQ==", "value": "Yg=="}' "http://node-$number:2379/v3/kv/put" && return
  done
}

start_patroni() {
  cat > /etc/patroni/config.yml << EOF
scope: lab
name: $HOSTNAME
restapi: { listen: "0.0.0.0:8008", connect_address: "$(hostname -i):8008" }
etcd3: { hosts: "db-1:2379,db-2:2379,db-3:2379" }
bootstrap:
  dcs: { loop_wait: 2, postgresql: { use_pg_rewind: true } }
  initdb: [no-sync]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: $(hostname -i):5432
  bin_dir: /usr/lib/postgresql/15/bin
  data_dir: /var/lib/postgresql/15/lab
  authentication:
    superuser: { username: postgres, password: secret }
    replication: { username: replicator, password: secret }
  parameters: { unix_socket_directories: /run/postgresql, shared_buffers: 16MB }
  pg_hba: [local all all trust, host all all all trust, host replication all all trust]
  basebackup: { checkpoint: fast }
# The device would reset the machine that runs the lab.
watchdog: { mode: "off" }
EOF
  start_unit patroni
}

start_shop() { application shop; }

# Usage: start_haproxy LINE...
start_haproxy() {
  printf '%s\n' global 'user haproxy' 'maxconn 200' defaults 'mode http' 'timeout connect 1s' 'timeout client 10s' \
    'timeout server 10s' 'option redispatch' 'default-server inter 1s fall 2 rise 1' "$@" > /etc/haproxy/haproxy.cfg
  start_unit haproxy
}

# Usage: start_balancer [LINE...]
start_balancer() {
  start_haproxy "$@" 'listen shop' 'bind :80' 'option httpchk GET /health' \
    'server app-1 app-1:8000 check' 'server app-2 app-2:8000 check' \
    'listen database' 'bind :5432' 'mode tcp' 'option httpchk GET /primary' \
    'server db-1 db-1:5432 check port 8008' 'server db-2 db-2:5432 check port 8008' 'server db-3 db-3:5432 check port 8008'
}

# Usage: start_keepalived [SETTING...]. The host whose name ends in 1 holds the address while it runs.
start_keepalived() {
  printf '%s\n' 'vrrp_instance site {' 'interface eth0' 'virtual_router_id 51' "priority $((100 - ${HOSTNAME##*-}))" \
    "$@" 'virtual_ipaddress {' 192.0.2.100/24 '}' '}' > /etc/keepalived/keepalived.conf
  start_unit keepalived
}

configure_postgresql() {
  printf '%s\n' "listen_addresses='*'" ssl=off shared_buffers=16MB > /etc/postgresql/15/main/conf.d/lab.conf
  printf 'host %s all 192.0.2.0/24 trust\n' all replication >> /etc/postgresql/15/main/pg_hba.conf
}

start_primary() {
  configure_postgresql
  start_unit postgresql@15-main
  retry pg 'SELECT 1'
}

# Usage: start_replica PRIMARY
start_replica() {
  configure_postgresql
  rm -r /var/lib/postgresql/15/main
  runuser -u postgres -- pg_basebackup -h "$1" -D /var/lib/postgresql/15/main -c fast -N -R
  start_unit postgresql@15-main
}

# Usage: postgresql_write HOST
postgresql_write() { psql -XqAt -h "$1" -U postgres -c 'SELECT txid_current()'; }

start_corosync() {
  local number
  {
    printf '%s\n' 'totem {' 'version: 2' 'cluster_name: lab' '}' 'quorum {' 'provider: corosync_votequorum' '}'
    # The defaults would take real-time priority on the machine that runs the lab, and leave its cgroup.
    printf '%s\n' 'system {' 'sched_rr: no' 'move_to_root_cgroup: no' '}' 'resources {' 'watchdog_device: off' '}'
    echo 'nodelist {'
    for number in 1 2 3; do
      printf '%s\n' 'node {' "name: node-$number" "nodeid: $number" "ring0_addr: $(address_of "node-$number")" '}'
    done
    echo '}'
  } > /etc/corosync/corosync.conf
  start_unit corosync
}

corosync_is_quorate() { corosync-quorumtool -s | grep 'Quorate: *Yes'; }

start_ballotd() {
  local peers=() number
  for number in 1 2 3; do
    [ "node-$number" = "$HOSTNAME" ] || peers+=("node-$number")
  done
  application ballotd "${peers[@]}"
}

ballot_read() { get http://node-1:7300/ || get http://node-2:7300/ || get http://node-3:7300/; }

add_gate() {
  printf '%s\n' '#!/bin/sh' 'curl -fs http://127.0.0.1:7300/spare || { echo a member is missing; exit 2; }' \
    'echo all members are connected' | install /dev/stdin /usr/local/bin/ballot-gate
  printf '%s\n' '[gate.ballot]' 'covers = ["ballotd"]' 'url = "script:/usr/local/bin/ballot-gate"' |
    install -D -m 644 /dev/stdin /etc/quorate/agent.d/gate.toml
}
