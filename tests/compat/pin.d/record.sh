# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# Records the release's responses, and fails if one lacks what it is meant to pin.

# record REQUEST CONDITION [VOLATILE]: prints a request (an HTTP path or CLI arguments) and its response, less the
# fields in VOLATILE, which depend on the run. CONDITION is a jq expression that the response must satisfy.
record() {
  local words response
  read -ra words <<< "$1"
  response=$(case $1 in /*) api "$1" ;; *) quorate -o json "${words[@]}" ;; esac) || return
  jq -e "$2" <<< "$response" > /dev/null || {
    echo "the response to \`$1\` does not satisfy \`$2\`: ${response:0:2000}" >&2
    return 1
  }
  jq --compact-output --arg request "$1" --arg volatile "${3:-}" \
    '{$request, response: walk(if type == "object" then del(.[$volatile | splits(" ")]) else . end)}' <<< "$response"
}

# Both take a name, the start and the end of a range, and a comparison for the number of results, such as `>= 3`.
samples() {
  record "/api/v1/query?query=$1%5B$(($3 - $2))s%5D&time=$3" "[.data.result[].values[]] | length $4" "warnings infos"
}
lines() {
  record "/loki/api/v1/query_range?query=%7Bjob%3D%22$1%22%7D&start=$2&end=$3&direction=forward" \
    "[.data.result[].values[]] | length $4" "warnings stats"
}

# logql QUERY CONDITION VOLATILE: queries the hour that is in a log block.
logql() {
  record "/loki/api/v1/query_range?query=$(jq -Rr @uri <<< "$1")&start=$past&end=$((past + 3600))&step=3600" "$2" "warnings $3"
}

record_history() {
  local name end=$((EPOCHSECONDS - 3))
  for name in node_load1 node_memory_MemFree_bytes namedprocess_namegroup_num_procs written; do
    samples "$name" $((began - 72300)) "$end" '> 0'
  done
  record "/api/v1/query_range?query=max_over_time(written%5B1h%5D)&resolution=1m&start=$((began - 72000))&end=$began&step=3600" \
    '.data.result[0].values | length >= 19' "warnings infos"
  lines app "$past" "$end" '== 40'
  for name in exported unexported; do lines "$name" "$past" "$end" '== 3'; done
  # Only the block's field index can answer this without reading text.
  logql 'sum by (line) (count_over_time({job="app"} | logfmt | line=~"1." [1h]))' \
    '.data | (.result | length == 10) and .stats.summary.totalBytesProcessed == 0' \
    "bytesProcessedPerSecond linesProcessedPerSecond totalLinesProcessed totalEntriesReturned execTime store"
  logql '{job="app"} | logfmt | line="7"' '[.data.result[].values[]] | length == 2' stats
}

record_database() {
  local name state
  record "token list" 'any(.tokens[]; .kind == "join" and .uses == 1) and any(.tokens[]; .state == "revoked")' used
  for name in Firing:firing Acknowledged:acknowledged Silenced:firing Resolved:resolved Undelivered:firing; do
    state=${name#*:}
    record "alerts show $(alert_id "${name%:*}")" ".state == \"$state\"" stale
  done
  record "silence list --all" '[.silences[].state] | unique == ["active", "ended", "pending"]'
  for name in Silenced Undelivered; do
    record "rules show $name" '.rule.origin == "call"' "state health last_evaluation evaluation_seconds alerts active"
  done
  record nodes '[.nodes[].labels.env] == ["prod", null, "test"]' "liveness liveness_detail health reasons flapping since last_heard facts"
  record "services checks" '[.checks[].name] == ["backup", "shop", "yearly"]'
  record "dashboards show shop" '.source == "stored"'
  record "dashboards export shop" '.panels[0].title == "Load"'
  record users '[.users[].state] == ["active", "active", "revoked"]'
  record notices '[.notices[].resolved_at | type] == ["null", "string"]' warnings
  for name in deploy config; do
    record "events --kind $name --since $past --until $((EPOCHSECONDS - 3))" '.events != []'
  done
  record "why $(alert_id Ranked)" '.summary | contains("deployed 3.0")' "warnings dashboard_url"
  record "rules thresholds" '[.thresholds[].value] == [97, 80.5]' "note recover"
  record "rules show Paused" .rule.disabled "state health last_evaluation evaluation_seconds warnings"
  record_settings
  record "audit --actor admin" '.lines | length > 10'
}

# What an empty remote store holds after the export has resumed from its cursors.
record_export() {
  samples unexported $((began - 86400)) "$began" '== 12'
  samples node_load1 "$export_outage" "$outage" '> 0'
  lines unexported "$past" "$stopped" '== 3'
  samples written $((began - 86400)) "$began" '== 0'
  samples node_load1 "$past" $((past + 3600)) '== 0'
  lines exported "$past" "$stopped" '== 0'
  lines app "$past" $((past + 3600)) '== 0'
}

record_spool() {
  local name
  for name in node_load1 node_memory_MemFree_bytes; do samples "$name" $((outage - 10)) "$stopped" '>= 25'; done
  lines app "$past" "$stopped" '== 60'
  # Without the log store's checkpoint, the aggregator would declare the agent's earlier batches lost.
  lines quorate-log-gaps "$past" $((stopped + 3600)) '== 0'
}

record_services() {
  record "services show backup" '.reason | contains("no space left")' "since uptime uptime_24h uptime_7d uptime_30d history timestamp"
}
