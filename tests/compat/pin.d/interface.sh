# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# Lists the release's flags, config keys, metrics, built-in rules and APIs.

# Prints `COMMAND: FLAG... VARIABLE...` for a command and its subcommands.
flags() {
  local help command
  help=$("$@" --help)
  echo "$*: $(grep -oP '^ {2,6}\K(-\w, )?--[\w-]+|\[env: \K\w+' <<< "$help" | tr -d , | xargs)"
  # The CLI groups its subcommands under several headings.
  sed -n '/^Usage:/,/ptions:$/p' <<< "$help" | awk '/^  [a-z]/ && $1 != "help" { print $1 }' |
    while read -r command; do flags "$@" "$command"; done
}

# Prints `PROGRAM TABLE: KEY...` for a table and those below it. `check-config` lists a table's keys when it
# finds an unknown one. $3 is a document with `@` in place of the table's content.
keys() {
  local program=$1 table=$2 document=$3 known key flag=(--config)
  [ "$program" != quorate ] || flag=()
  echo "${document/@/zzzzzzzz = 1}" > probe.toml
  known=$("$program" check-config "${flag[@]}" probe.toml 2>&1 || true)
  # A scalar has no keys in any shape, so the caller need not try the others.
  [[ ! $known =~ 'invalid type: map, expected '(a string|a number|a whole number|true) ]] || return 0
  known=$(grep -oP 'unknown key .z+.*expected (one of )?\K.*' <<< "$known" | sed -E 's/,| or\b//g') || return 1
  echo "$program ${table:-.}: $known"
  for key in $known; do
    keys "$program" "$table.$key" "${document/@/"$key = {@}"}" ||
      keys "$program" "$table.${key}[]" "${document/@/"$key = [{@}]"}" ||
      keys "$program" "$table.$key.*" "${document/@/"$key = {x = {@}}"}" || true
  done
}

descriptors() {
  grpcurl -cacert "$QUORATE_CA" -cert "$QUORATE_CERT" -key "$QUORATE_KEY" -protoset-out set.pb \
    127.0.0.1:7443 describe "$@" > /dev/null && cat set.pb
}

released() { git -C "$repository" show "$commit:$1"; }
rule_names() { quorate -o json rules list "$@" | jq -er '.rules[] | select(.origin == "shipped").name'; }

# Needs no running program.
list_flags_and_keys() {
  local program
  for program in quorate quorate-agent quorate-aggregator; do
    flags "$program" >> "$out/flags.txt"
    keys "$program" "" @ >> "$out/config-keys.txt"
  done
}

list_interface() {
  local program
  for program in agent aggregator; do
    released "deploy/config/$program.toml" | grep -vE '^(#|$)' > "$out/$program-defaults.toml"
  done
  { released docs/reference/metrics.md 2> /dev/null || released docs/metrics.md; } |
    grep -oP '^\| \x60\K\w+' > "$out/metrics.txt"
  rule_names --all > "$out/rules.txt"
  rule_names > "$out/active-rules.txt"
  api /api/openapi.json | jq --compact-output . > "$out/openapi.json"
  # Reflection on this port describes the enrolment service, but does not list it.
  { descriptors && descriptors quorate.v1.EnrolmentService; } > "$out/descriptors.pb"
}
