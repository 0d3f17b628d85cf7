# shellcheck shell=bash disable=SC2154  # `pin` sets the shared variables.
# Creates and records stored receivers, routes, maintenance windows, a quorum and an incident.

# Accepts the notifications of all stored receivers. The tests replace its address with that of their own server.
start_sink() {
  python3 -B - 2> /dev/null << 'PYTHON' &
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Sink(BaseHTTPRequestHandler):
    def do_POST(self):
        with open("sink.log", "ab") as log:
            log.write(self.path.encode() + b" " + self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'{"ok": true, "result": {"message_id": 1}}')

    do_GET = do_POST

ThreadingHTTPServer(("127.0.0.1", 10), Sink).serve_forever()
PYTHON
  wait_for curl --silent --noproxy '*' --data ready http://127.0.0.1:10/
}

add_receivers() {
  local sink=http://127.0.0.1:10
  start_sink
  echo "${sink#http://}" > "$out/sink.txt"
  quorate receivers add team webhook "url=$sink/team?key=fixture" token=fixture-token include_excerpts=true
  quorate receivers add chat slack "url=$sink/slack" "channel=#ops"
  quorate receivers add duty pagerduty "url=$sink/pagerduty" routing_key=fixture-key
  quorate receivers add phone ntfy "url=$sink/" topic=fixture-topic token=fixture-token send_resolved=false
  quorate receivers add bot telegram "api_url=$sink/telegram" token=1:fixture chat_id=-100 message_thread_id=7
  quorate receivers add guild discord "url=$sink/discord" content=@here
  quorate receivers add office teams "url=$sink/teams"
  quorate receivers add switch heartbeat "url=$sink/heartbeat"
  quorate routes add others 'team="none"' --to chat,duty,phone,bot,guild,office --severity high
  api /api/v1/routes/team --request PUT --header 'Content-Type: application/json' --data \
    '{"receivers": ["team"], "match": ["team=stored"], "group_by": ["alertname"], "group_wait": "1s", "reminders": []}'
  quorate status-page on shop=Checkout --title "Shop ✓"
}

add_windows() {
  local ended
  quorate maintenance add --service shop --for 1d --title "New database" --text "Orders are paused." --comment "running"
  quorate maintenance add --node n2 --from +2d --for 1h --weekly --time-zone Europe/Berlin --comment "weekly"
  ended=$(quorate -o json maintenance add --node n3 --for 1h --comment "ended" | any_id)
  quorate maintenance end "$ended"
}

# Consul has no ACLs here, so it ignores the token. The tests' server requires it.
add_quorum() {
  consul agent -dev -node n1 -bind 127.0.0.2 -client 127.0.0.2 -hcl 'disable_update_check = true' > consul.log 2>&1 &
  echo fixture-token > consul-token
  wait_for quorate quorum add consul 127.0.0.2:8500 --node n1 --token-file consul-token
}

# Two alerts that a stored route has notified together.
add_incident() {
  local disk
  for disk in sda sdb; do
    post /api/v1/alerts "$(jq -n --arg disk "$disk" \
      '{name: "Grouped", severity: "critical", message: "\($disk) fails", labels: {team: "stored", service: "ledger", $disk}}')" > /dev/null
    wait_for grep "^/team.*$disk" sink.log
  done
}

record_settings() {
  record "receivers stored" '.settings | length == 8 and all(.problem == "")'
  record routes '[.settings[].name] == ["others", "team"] and all(.settings[]; .problem == "")'
  record status-page '.settings[0].definition.enabled'
  record maintenance '[.windows[].comment] | sort == ["ended", "running", "weekly"]'
  record quorum '[.checks[] | [.name, .origin, .nodes]] == [["consul", "api", ["n1"]]]' quorums
  record "incidents $(alert_id Grouped)" '(.alert_ids | length == 2) and .timeline != []' cause
}
