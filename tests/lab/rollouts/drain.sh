# shellcheck shell=bash
# Tests deploy/scripts/haproxy-drain against two HAProxy processes on one host.

hook() { QUORATE_NODE=app-1.example /usr/share/quorate-agent/scripts/haproxy-drain "$@"; }

admin() { socat - /run/proxy-1.sock <<< "$1"; }

# Usage: expect_states FIRST SECOND. The status of app-1 in each proxy.
expect_states() {
  local states
  states=$(for socket in /run/proxy-?.sock; do socat - "$socket" <<< 'show stat'; done | awk -F , '$2 == "app-1" { print $18 }')
  [ "$states" = "$1"$'\n'"$2" ] || { echo "line ${BASH_LINENO[0]}: app-1 is $states, not $*"; exit 1; }
}

# Usage: expect_failure TEXT ARGUMENT...
expect_failure() {
  local printed
  if printed=$(hook "${@:2}" 2>&1) || [[ $printed != *"$1"* ]]; then
    echo "\`${*:2}\` should fail with \`$1\`: $printed"
    exit 1
  fi
}

systemctl start nginx
for number in 1 2; do
  printf '%s\n' global 'maxconn 50' "stats socket /run/proxy-$number.sock level admin" \
    "stats socket ipv4@127.0.0.1:900$number level admin" "stats socket ipv4@127.0.0.1:910$number level user" \
    'listen shop' "bind :800$number" 'balance first' 'timeout connect 5s' 'timeout client 1m' 'timeout server 1m' \
    'server app-1 127.0.0.2:80 check' 'server app-10 127.0.0.3:80 check' > "/run/proxy-$number.cfg"
  spawn "proxy-$number" "haproxy -f /run/proxy-$number.cfg"
  retry get "http://127.0.0.1:800$number/"
done
sleep 3
both=(/run/proxy-1.sock 127.0.0.1:9002)

hook before "${both[@]}"
hook before "${both[@]}"
expect_states DRAIN DRAIN
expect_failure 'last server' before --timeout 2 --server shop/app-10 "${both[@]}"
expect_failure 'failed to reach' after /run/missing.sock 127.0.0.1:9002
expect_states DRAIN UP
hook after --server 127.0.0.2 "${both[@]}"
expect_states UP UP

expect_failure 'failed to reach' before /run/proxy-1.sock /run/missing.sock
expect_failure 'level admin' before /run/proxy-1.sock 127.0.0.1:9102
expect_failure 'did not list' before 127.0.0.1:80
expect_failure 'no server' before --server app "${both[@]}"
expect_failure 'no server' after --server app "${both[@]}"
expect_failure 'last server' before --timeout 2 --server app-1 --server app-10 "${both[@]}"
expect_states UP UP

exec 3<> /dev/tcp/127.0.0.1/8001
expect_failure '1 on shop/app-1' before --timeout 1 "${both[@]}"
expect_states UP UP
hook before --timeout 1 --allow-sessions "${both[@]}"
hook after "${both[@]}"

# The session ends with the last process that holds it.
(sleep 3 && touch /run/session-ended) &
exec 3>&-
hook before "${both[@]}"
test -e /run/session-ended
hook after "${both[@]}"

admin 'set server shop/app-10 state maint'
(sleep 2 && admin 'set server shop/app-10 state ready') &
hook before "${both[@]}"
hook after "${both[@]}"

admin 'set server shop/app-1 state maint'
hook before "${both[@]}"
hook after "${both[@]}"
expect_states MAINT UP
