"""Runs on the host `client`. `write STORE` keeps writing numbers, and `report STORE` compares them with the store."""

import base64
import itertools
import json
import sys
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Protocol
from urllib.request import urlopen

import psycopg2
from redis.sentinel import Sentinel

MEMBERS = ("db-1", "db-2", "db-3")
TIMEOUT_S = 2
INTERVAL_S = 0.2


class Store(Protocol):
    def write(self, number: int) -> None: ...

    def lost(self, acknowledged: set[int]) -> set[int]: ...


class Site:
    """Only requests a page, so it has nothing to lose."""

    def write(self, number: int) -> None:
        urlopen(f"http://floating/?{number}", timeout=TIMEOUT_S).close()

    def lost(self, acknowledged: set[int]) -> set[int]:
        return set()


class Postgresql:
    def execute(self, sql: str) -> set[int]:
        hosts = ",".join(MEMBERS)
        primary = f"host={hosts} user=postgres target_session_attrs=read-write connect_timeout={TIMEOUT_S}"
        with closing(psycopg2.connect(primary)) as connection, connection, connection.cursor() as cursor:
            cursor.execute(sql)
            return {number for (number,) in cursor}

    def write(self, number: int) -> None:
        self.execute(f"INSERT INTO orders VALUES ({number}) RETURNING number")

    def lost(self, acknowledged: set[int]) -> set[int]:
        return acknowledged - self.execute("SELECT number FROM orders")


class Shop(Postgresql):
    """Writes through keepalived, HAProxy and the application."""

    def write(self, number: int) -> None:
        urlopen(f"http://floating/orders/{number}", timeout=TIMEOUT_S).close()


class Etcd:
    def call(self, method: str, **fields: str) -> Any:
        body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}).encode()
        for member in MEMBERS:
            with suppress(OSError), urlopen(f"http://{member}:2379/v3/kv/{method}", body, TIMEOUT_S) as response:
                return json.load(response)
        raise OSError(f"no member of etcd answered `{method}`")

    def write(self, number: int) -> None:
        self.call("put", key=f"a{number}", value=str(number))

    def lost(self, acknowledged: set[int]) -> set[int]:
        pairs = self.call("range", key="a", range_end="b").get("kvs", [])
        return acknowledged - {int(base64.b64decode(pair["value"])) for pair in pairs}


class Redis:
    def __init__(self) -> None:
        sentinel = Sentinel([(member, 26379) for member in MEMBERS], socket_timeout=TIMEOUT_S)
        self.master = sentinel.master_for("lab")

    def write(self, number: int) -> None:
        self.master.sadd("numbers", number)

    def lost(self, acknowledged: set[int]) -> set[int]:
        return acknowledged - set(map(int, self.master.smembers("numbers")))


def write(store: Store, log: Path) -> None:
    for number in itertools.count():
        try:
            store.write(number)
        except Exception as error:  # noqa: BLE001 - each client library has its own errors
            print(f"write {number} failed: {error}", flush=True)
        else:
            with log.open("a") as file:
                file.write(f"{number} {time.monotonic()}\n")
        time.sleep(INTERVAL_S)


def report(store: Store, log: Path) -> None:
    """Pauses count from the monotonic time in the last argument, and include one that still lasts."""
    since = float(sys.argv[3])
    writes = {int(number): float(at) for number, at in map(str.split, log.read_text().splitlines())}
    times = [since, *(at for at in writes.values() if at > since), time.monotonic()]
    pause_s = max(later - earlier for earlier, later in itertools.pairwise(times))

    lost = sorted(store.lost(set(writes)))
    print(json.dumps({"acknowledged": len(writes), "lost": lost, "pause_s": round(pause_s, 1)}))


STORES: dict[str, Store] = {
    "site": Site(),
    "postgresql": Postgresql(),
    "shop": Shop(),
    "etcd": Etcd(),
    "redis": Redis(),
}
command = {"write": write, "report": report}[sys.argv[1]]
command(STORES[sys.argv[2]], Path(f"/root/{sys.argv[2]}.writes"))
