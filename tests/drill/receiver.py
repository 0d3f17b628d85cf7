"""A webhook on loopback that records the notifications of two receivers: `plain` and `excerpts`."""

import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from .wording import private_phrases


class Notification(NamedTuple):
    """One firing alert in one request."""

    time: float
    receiver: str
    alert_id: str
    labels: dict[str, str]
    annotations: dict[str, str]


class Receiver(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.bodies: list[tuple[str, str]] = []
        self.notifications: list[Notification] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def find(self, labels: dict[str, str]) -> list[Notification]:
        """The notifications to `excerpts` about alerts with these labels, oldest first."""
        return [it for it in self.notifications if it.receiver == "excerpts" and labels.items() <= it.labels.items()]

    def private_text(self, receiver: str) -> list[str]:
        """The phrases from logs and response bodies that a receiver got, and the annotations that are meant for them."""
        text = "\n".join(body for name, body in self.bodies if name == receiver)
        return [phrase for phrase in (*private_phrases(), '"log_line"', '"response_body"') if phrase in text]


class Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        receiver = self.path.strip("/")
        self.server.bodies.append((receiver, body))
        self.server.notifications += [
            Notification(time.time(), receiver, alert["fingerprint"], alert["labels"], alert["annotations"])
            for alert in json.loads(body)["alerts"]
            if alert["status"] == "firing"
        ]
        self.send_response(204)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Keeps requests out of the report."""
