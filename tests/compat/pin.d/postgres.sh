# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# Writes the fixtures in `postgres/`.

url=postgres://quorate@127.0.0.1/postgres

# PostgreSQL refuses to run as root.
unprivileged() { unshare --map-user=nobody "$@"; }

# The release moves its state to PostgreSQL and leads there, which adds a lease and delivery checkpoints.
write_dump() {
  unprivileged initdb --no-sync --no-locale -E UTF8 -U quorate -A trust postgres > /dev/null
  unprivileged pg_ctl start --silent -D postgres -l postgres.log -o "-F -h 127.0.0.1 -k ''"
  DATABASE_URL=$url quorate-aggregator migrate-database --dir aggregator
  DATABASE_URL=$url start_aggregator aggregator.toml
  start_agent
  quorate silence add 'node="n8"' --for 1d --comment "written to PostgreSQL"
  wait_for eval "psql -XAt $url -c 'SELECT 1 FROM quorate_ha.checkpoints' | grep 1"
  mkdir "$out/postgres"
  record_database > "$out/postgres/state.jsonl"
  stop "$agent"
  stop "$aggregator"
  echo $((EPOCHSECONDS + 1)) > "$out/postgres/stopped-at.txt"
  # Comments name the server's build, and meta-commands depend on the version of psql.
  pg_dump --no-owner --inserts "$url" | grep -vE '^(--|\\|$)' > "$out/postgres/dump.sql"
}

# The database fails. The leader notifies an alert from memory and dies. After its restart, it finds no leader.
write_outage_files() {
  DATABASE_URL=$url start_aggregator aggregator.toml
  add_rule Unstored unstored
  unprivileged pg_ctl stop --silent -D postgres
  remote_write unstored "$EPOCHSECONDS" 1
  wait_for grep Unstored notifications.log
  wait_for grep Unstored aggregator/unstored-pages.json
  kill -KILL "$aggregator"
  wait "$aggregator" 2> /dev/null || true
  # The next start would merge this file into the other one.
  mv aggregator/unstored-pages.json "$out/postgres"
  DATABASE_URL=$url quorate-aggregator --config aggregator.toml --dir aggregator 2>> aggregator.log &
  aggregator=$!
  wait_for grep "Monitoring has resumed" aggregator/standby-pages.json
  stop "$aggregator"
  cp aggregator/standby-pages.json "$out/postgres"
}
