"""Commands, waiting, HTTP and certificates."""

import json
import ssl
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=240, check=False)
    assert done.returncode == 0, f"`{' '.join(map(str, command))}` exited with {done.returncode}: {done.stderr}"
    return done.stdout


def wait_for(what: str, check: Callable[[], T | None], seconds: float = 120, interval_s: float = 1) -> T:
    """Returns the first true result of `check`. An exception counts as false."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := check():
                return result
            last = repr(result)
        except Exception as error:  # noqa: BLE001 - each client library has its own errors
            last = repr(error)
        assert time.monotonic() < deadline, f"timed out after {seconds} s waiting for {what}: {last}"
        time.sleep(interval_s)


def http(
    method: str,
    address: str,
    path: str,
    body: object = None,
    headers: Mapping[str, str] | None = None,
    tls: ssl.SSLContext | None = None,
    timeout_s: float = 3,
) -> Any:
    """Sends JSON to `HOST:PORT`, and returns the response, decoded if it is JSON. The status must be 2xx."""
    connection = HTTPSConnection(address, context=tls) if tls else HTTPConnection(address)
    connection.timeout = timeout_s
    with closing(connection):
        payload = None if body is None else json.dumps(body)
        connection.request(method, path, payload, {"Content-Type": "application/json", **(headers or {})})
        response = connection.getresponse()
        text = response.read().decode()
    assert response.status < 300, f"{method} {address}{path}: {response.status} {text[:300]}"
    try:
        return json.loads(text)
    except ValueError:
        return text


class Certificates:
    """A CA, and one certificate that serves all servers and clients. Every user can read the key."""

    def __init__(self, directory: Path, names: Sequence[str]) -> None:
        directory.mkdir()
        self.ca = directory / "ca.crt"
        self.cert = directory / "lab.crt"
        self.key = directory / "lab.key"
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run(*request, "-subj", "/CN=CA", "-keyout", directory / "ca.key", "-out", self.ca)
        request += ["-CA", str(self.ca), "-CAkey", str(directory / "ca.key")]
        request += ["-addext", f"subjectAltName={','.join(names)}", "-addext", "basicConstraints=CA:FALSE"]
        run(*request, "-subj", "/CN=lab", "-keyout", self.key, "-out", self.cert)
        self.key.chmod(0o644)
        private_key = directory / "quorate.key"
        private_key.touch(0o600)
        private_key.write_text(self.key.read_text())
        # The value of `tls` in a quorum section.
        self.settings = {"ca_file": str(self.ca), "cert_file": str(self.cert), "key_file": str(private_key)}
        self.context = ssl.create_default_context(cafile=self.ca)
        self.context.load_cert_chain(self.cert, self.key)
