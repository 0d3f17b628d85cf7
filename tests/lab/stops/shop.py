"""A web application that commits to the database behind the floating address. `/health` does not use it."""

from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2


def commit(path: str) -> bool:
    try:
        with closing(psycopg2.connect(host="floating", user="postgres", connect_timeout=2)) as connection:
            # A replica refuses to assign a transaction ID.
            connection.cursor().execute("SELECT txid_current()")
            if path.startswith("/orders/"):
                connection.cursor().execute("INSERT INTO orders VALUES (%s)", [path.removeprefix("/orders/")])
            connection.commit()
    except psycopg2.Error:
        return False
    return True


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if self.path == "/health" or commit(self.path) else 503)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Keeps requests out of the journal."""


ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
