#!/bin/sh
# Usage: entrypoint PROGRAM ARGUMENT...
# Before the first `run`, initialises the aggregator or enrols the agent. Other commands pass through.
#
#   INIT_ADDRESS   aggregator: the value of `init --address`
#   QUORATE_TOKEN  agent: the token to enrol with
#   NODE_NAME      agent: the node's name [default: the host name]
#   TOKEN_FILE     aggregator: where to write the first join token; agent: read if QUORATE_TOKEN is empty
set -eu

init_aggregator() {
  [ ! -e "${QUORATE__STATE_DIR:-/var/lib/quorate-aggregator}/ca" ] || return 0
  output=$(quorate-aggregator init --no-start --config "$config" ${INIT_ADDRESS:+--address "$INIT_ADDRESS"})
  # The token stays out of the container log. Only the two services can enter the directory of TOKEN_FILE.
  if [ -n "${TOKEN_FILE:-}" ]; then
    (umask 022 && echo "$output" | sed -n 's/.*--token \([^ ]*\).*/\1/p' > "$TOKEN_FILE")
  fi
  echo "Initialised the aggregator. To add nodes, run in this container: quorate token create --join" >&2
}

enrol_agent() {
  key=${QUORATE__STATE_DIR:-/var/lib/quorate-agent}/agent.key
  set -- enroll --no-start --config "$config" ${NODE_NAME:+--name "$NODE_NAME"}
  if [ -z "${QUORATE_TOKEN:-}" ]; then
    [ ! -e "$key" ] || return 0
    unset QUORATE_TOKEN
    [ -z "${TOKEN_FILE:-}" ] || set -- "$@" --token-file "$TOKEN_FILE"
  fi
  # With a token, a node that was forgotten or has expired joins again. A failure must not stop one that has a key.
  quorate-agent "$@" > /dev/null || [ -e "$key" ]
}

program=$1
shift
config=/etc/quorate/${program#quorate-}.toml
# Flags without a command belong to `run`.
case ${1:-} in
  -h | --help | -V | --version | --once) exec "$program" "$@" ;;
  run) shift ;;
  '' | -*) ;;
  *) exec "$program" "$@" ;;
esac

if [ "$program" = quorate-agent ]; then enrol_agent; else init_aggregator; fi
unset QUORATE_TOKEN
exec "$program" run --config "$config" "$@"
