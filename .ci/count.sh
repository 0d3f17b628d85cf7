# shellcheck shell=bash
# Counts the results of .ci/test. A failure does not keep later stages from running.

passed=0 failed=0 skipped=0 failed_reports=()

# A stage that counts as one failure if it fails.
check() {
  stage "$@" || failed=$((failed + 1))
}

# Usage: skip COUNT REASON
skip() {
  echo "── $1 tests skipped: $2"
  skipped=$((skipped + $1))
}

# Usage: total REPORT ATTRIBUTE
total() {
  grep -m 1 '<testsuites ' "$1" | grep -oE " $2=\"[0-9]+\"" | grep -oE '[0-9]+' || echo 0
}

# Usage: counted NAME REPORT COMMAND...
# Runs tests, and counts them from their JUnit report.
counted() {
  local name=$1 report=$2 status=0 tests=0 broken=0 not_run=0
  shift 2
  rm -f "$report"
  stage "tests: $name" "$@" || status=$?
  if [ -f "$report" ]; then
    tests=$(total "$report" tests)
    broken=$(($(total "$report" failures) + $(total "$report" errors)))
    not_run=$(total "$report" skipped)
  fi
  passed=$((passed + tests - broken - not_run))
  skipped=$((skipped + not_run))
  if [ "$broken" != 0 ]; then
    failed=$((failed + broken))
    failed_reports+=("$report")
  elif [ "$status" != 0 ] || [ "$tests" = 0 ]; then
    echo "$name: the runner ended with status $status after $tests tests"
    failed=$((failed + 1))
  fi
}

# Usage: summarise STATUS FILE
# Repeats each failure's message, which is hard to find among the logs of a test's processes. Then prints the counts.
summarise() {
  local report
  for report in "${failed_reports[@]}"; do
    awk '/<testcase / { name = $0 } /<failure / { print name; left = 30 } /^stack backtrace:/ { left = 0 }
      left-- > 0 { print substr($0, 1, 600) } /<\/failure>/ { left = 0 }' "$report"
  done
  [ "$1" = 0 ] || failed=$((failed + 1))
  echo "$passed passed, $failed failed, $skipped skipped" | tee "$2"
  [ "$failed" = 0 ] || exit 1
}
