"""The process behind a `Program`: it serves requests and metrics, logs, and suffers the faults in its settings."""

import os
import resource
import select
import signal
import socket
import ssl
import threading
import time
from contextlib import suppress
from pathlib import Path
from random import Random

from . import wording
from .program import Program

TICK_S = 0.5
LEAK_BYTES_MAX = 200 << 20
DESCRIPTORS_MAX = 128
FILL_BYTES_PER_TICK = 2 << 20


def listen(port: int) -> socket.socket:
    return socket.create_server(("127.0.0.1", port), backlog=256)


def respond(connection: socket.socket, status: int, body: str) -> None:
    head = f"HTTP/1.1 {status} -\r\nContent-Type: text/plain\r\nContent-Length: {len(body)}\r\nConnection: close\r\n"
    connection.sendall(f"{head}\r\n{body}".encode())


class Workload:
    """One thread serves requests in turn and does the background work. Another serves metrics."""

    def __init__(self, name: str) -> None:
        self.program = Program.load(name)
        self.modified = 0
        self.started = time.time()
        self.random = Random(self.program.seed + os.getpid())
        self.requests = dict.fromkeys((200, 404, 500), 0)
        self.walks = [self.random.uniform(50, 500) for _ in range(3)]
        self.leaked_memory: list[bytes] = []
        self.leaked_descriptors: list[int] = []
        # These are opened now, so that they still work when no descriptors are left.
        self.log_file = os.open(f"{name}.log", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        self.statm = os.open("/proc/self/statm", os.O_RDONLY)
        self.mirror = os.open(".", os.O_TMPFILE | os.O_WRONLY)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if self.program.certificate else None
        if self.tls:
            self.tls.load_cert_chain(self.program.certificate)

    def run(self) -> None:
        Path("/proc/self/comm").write_text(self.program.process)
        resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS_MAX, DESCRIPTORS_MAX))
        self.log("info", wording.STARTUP)
        listeners = [listen(self.program.port)] if self.program.port else []
        if self.program.metrics_port:
            threading.Thread(target=self.serve_metrics, args=[listen(self.program.metrics_port)], daemon=True).start()
        while not self.program.life_s or time.time() < self.started + self.program.life_s:
            deadline = time.monotonic() + TICK_S
            self.tick()
            while select.select(listeners, [], [], max(0, deadline - time.monotonic()))[0]:
                self.serve(listeners[0])
                if time.monotonic() > deadline:
                    break
            self.reload()
        self.log("fatal", self.program.fatal)

    def reload(self) -> None:
        with suppress(OSError):
            modified = os.stat(f"{self.program.name}.json").st_mtime_ns
            if modified != self.modified:
                self.program, self.modified = Program.load(self.program.name), modified

    def log(self, level: str, template: str, **known: object) -> None:
        if template and self.program.log_format:
            message = wording.fill(template, self.random, **known)
            os.write(self.log_file, f"{wording.log_line(self.program.log_format, level, message)}\n".encode())

    def tick(self) -> None:
        program = self.program
        if program.is_hung:
            threading.Event().wait()
        for level, template, rate in program.noise:
            if self.random.random() < rate * TICK_S:
                self.log(level, template)
        # Ordinary traffic needs no connections, which keeps a round cheap.
        for _ in range(self.random.randrange(3) if program.port else 0):
            self.handle()
        if program.cpu_share > 0.1:
            # A runaway must get its share on a busy host too.
            os.setpriority(os.PRIO_PROCESS, 0, 0)
        busy_until = time.process_time() + program.cpu_share * TICK_S
        while time.process_time() < busy_until:
            sum(range(20000))
        self.leak()
        if program.fill_path:
            self.fill()

    def leak(self) -> None:
        if sum(map(len, self.leaked_memory)) >= LEAK_BYTES_MAX:
            if self.program.is_killed_at_leak_limit:
                os.kill(os.getpid(), signal.SIGKILL)
        elif self.program.leak_bytes_per_s:
            self.leaked_memory.append(b"x" * int(self.program.leak_bytes_per_s * TICK_S))
        with suppress(OSError):
            for _ in range(int(self.program.leak_descriptors_per_s * TICK_S)):
                self.leaked_descriptors.append(os.open(os.devnull, os.O_RDONLY))

    def fill(self) -> None:
        block = bytes(FILL_BYTES_PER_TICK)
        with suppress(OSError), open(self.program.fill_path, "ab", buffering=0) as file:
            # The kernel does not count writes to a tmpfs as a process's storage I/O, as it would for a real disk.
            os.write(self.mirror, block[: file.write(block)])

    def serve(self, listener: socket.socket) -> None:
        try:
            connection, _ = listener.accept()
        except OSError as error:
            self.log("error", self.program.error, reason=error)
            time.sleep(TICK_S)
            return
        connection.settimeout(2)
        with (
            suppress(OSError),
            self.tls.wrap_socket(connection, server_side=True) if self.tls else connection as stream,
        ):
            request = stream.recv(4096)
            is_health = request.startswith(b"GET /health ")
            if is_health and self.program.is_health_exempt:
                status = 200
            else:
                status = self.handle(is_known=is_health or request.startswith(b"GET /items/"))
            body = {200: self.program.health_body, 404: "not found", 500: self.program.error_body}[status]
            respond(stream, status, body)

    def handle(self, is_known: bool = True) -> int:
        """Does the work of one request, and returns its status."""
        status = 200 if is_known else 404
        try:
            self.work()
        except OSError as error:
            status = 500
            self.log("error", self.program.error, reason=error)
        self.requests[status] += 1
        self.log("info", wording.ACCESS, status=status)
        return status

    def work(self) -> None:
        program = self.program
        time.sleep(program.work_s)
        if program.is_failing:
            raise OSError("internal error")
        if program.journal:
            with open(program.journal, "ab") as journal:
                journal.write(bytes(4096))
        if program.dependency_port:
            with socket.create_connection(("127.0.0.1", program.dependency_port), timeout=1) as connection:
                connection.sendall(b"GET /items/1 HTTP/1.1\r\n\r\n")
                if not connection.recv(4096).startswith(b"HTTP/1.1 200"):
                    raise OSError("unexpected response")

    def serve_metrics(self, listener: socket.socket) -> None:
        while True:
            try:
                with listener.accept()[0] as connection:
                    connection.recv(4096)
                    respond(connection, 200, "".join(f"{line}\n" for line in self.metrics()))
            except OSError:
                time.sleep(TICK_S)

    def metrics(self) -> list[str]:
        program, random, age_s = self.program, self.random, time.time() - self.started
        self.walks = [abs(value + random.gauss(0, 15)) for value in self.walks]
        lines = [
            "# TYPE http_requests_total counter",
            *(f'http_requests_total{{status="{status}"}} {count}' for status, count in self.requests.items()),
            f"pending_jobs {program.pending_jobs + random.randrange(10)}",
            # These have nothing to do with any incident: random walks, spikes, a sawtooth and white noise.
            *(f'cache_entries{{shard="{shard}"}} {value:.0f}' for shard, value in enumerate(self.walks)),
            f"batch_size {random.randrange(200, 900) if random.random() < 0.08 else random.randrange(5)}",
            f"buffer_used_bytes {(age_s + program.seed) % (17 + program.seed % 20) * 1e5:.0f}",
            f"active_users {random.gauss(300, 60):.0f}",
        ]
        if program.has_build_info:
            lines.append(f'{program.name.replace("-", "_")}_build_info{{version="{program.version}"}} 1')
        if program.has_process_metrics:
            lines += [
                "# TYPE process_cpu_seconds_total counter",
                f"process_cpu_seconds_total {time.process_time():.2f}",
                f"process_start_time_seconds {self.started:.2f}",
                f"process_resident_memory_bytes {int(os.pread(self.statm, 99, 0).split()[1]) * resource.getpagesize()}",
                f"process_open_fds {len(os.listdir('/proc/self/fd'))}",
                f"process_max_fds {DESCRIPTORS_MAX}",
            ]
        return lines
