# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# Writes samples and log lines through the HTTP API.

# Protobuf, as escapes for printf.
byte() { printf '\\x%02x' "$1"; }
varint() { if (($1 < 128)); then byte "$1"; else byte $(($1 & 127 | 128)) && varint $(($1 >> 7)); fi; }
fixed() { for ((at = 0; at < $1; at++)); do byte $(($2 >> 8 * at & 255)); done; }
text() { printf %s "$1" | od -An -vtx1 | tr -d '\n' | sed 's/ /\\x/g'; }
field() { byte $(($1 << 3 | 2)) && varint $((${#2} / 4)) && printf %s "$2"; }

# remote_write NAME END COUNT: writes samples that are 5 minutes apart, and whose values use all bits of the mantissa.
remote_write() {
  local body i
  body=$(field 1 "$(field 1 "$(text __name__)")$(field 2 "$(text "$1")")")
  for ((i = $3 - 1; i >= 0; i--)); do
    body+=$(field 2 "\\x09$(fixed 8 $((0x4040000000000000 + i * 0x123456789abd)))\\x10$(varint $((($2 - 300 * i) * 1000)))")
  done
  body=$(field 1 "$body")
  # A Snappy block of one literal.
  printf %b "$(varint $((${#body} / 4)))\\xfc$(fixed 4 $((${#body} / 4 - 1)))$body" |
    api /api/v1/write --header 'Content-Type: application/x-protobuf' --header 'Content-Encoding: snappy' --data-binary @-
}

# push_lines JOB: pushes three lines with structured metadata.
push_lines() {
  post /loki/api/v1/push "$(jq -n --arg job "$1" --arg now "$EPOCHSECONDS" '{streams: [{stream: {$job}, values: [
    range(3) | ["\($now)00000000\(.)", "level=warn \($job) line \(.) ✓", {trace_id: "trace-\(.)"}]]}]}')"
}
