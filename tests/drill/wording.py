"""Names, log messages and log formats. Causes and distractions draw from the same lists."""

import json
import os
import re
from datetime import UTC, datetime
from random import Random

STEMS = """
    cart ledger search billing avatar coupon invoice catalog mailer pricing review wallet geocode booking payroll quota
    tenant rating shipping ticket upload banner survey refund loyalty session captcha invite banking courier gallery
    """.split()  # noqa: SIM905 - a list would take a line for each word
SUFFIXES = ["api", "web", "svc", "gw", "core", "edge", "hub"]
RUNTIMES = ["java", "gunicorn", "puma", "php-fpm", "dotnet", "beam.smp", "uwsgi"]
JOBS = ["reindexer", "thumbnailer", "ffmpeg", "archiver", "compactor", "clamscan", "sitemapgen", "etl-runner", "pigz"]
COMMANDS = ["logrotate", "cron", "sshd", "apt-check", "man-db", "run-parts", "fstrim", "updatedb", "ansible", "git"]
HOSTS = ["app", "web", "srv", "vm", "prod", "host"]
SITES = ["fra", "ams", "iad", "sfo", "sin", "lhr", "syd"]
VOLUMES = ["appdata", "vol1", "blobs", "scratch"]

STEADY = [
    ("error", "failed to render preview for item {n}: unsupported image type"),
    ("error", "request {id} aborted: client {ip} went away"),
    ("error", "card declined for order {n}, issuer code {small}"),
    ("error", "invalid signature on callback {uuid}"),
    ("error", "no translation for key label.{small} in locale pt-BR"),
    ("error", "login rejected for {user} from {ip}"),
    ("error", "could not parse the user agent of request {id}"),
    ("warning", "slow query took {small}0ms: SELECT * FROM items WHERE owner = {n}"),
    ("warning", "deprecated parameter sort_by used by {user}"),
    ("warning", "retrying delivery {uuid}, attempt {small}"),
    ("warning", "cache entry profile:{n} was evicted before its first use"),
    ("warning", "throttled the client {ip} for {small}s"),
]
RARE = [
    ("error", "optimistic lock conflict on record {n}"),
    ("error", "bounce received for the address {user}@example.org"),
    ("error", "malformed multipart upload {id} discarded"),
    ("warning", "garbage collection paused the runtime for {small}ms"),
    ("warning", "clock of the client {ip} is {small}s ahead"),
    ("warning", "unknown experiment {id}, using the control group"),
]
NEW_ERRORS = [
    "column accounts.tier_{small} does not exist (request {id})",
    "NullPointerException in PriceFormatter.apply for order {n}",
    "KeyError: 'currency_code' while handling {uuid}",
    "the signing key kid-{small} was rejected by the identity provider",
    "cannot decode message {id}: unknown schema revision {small}",
    "permission denied while opening templates/layout-{small}.html",
    "deadlock detected in transaction {n}, rolled back",
    "licence server refused the seat for {user}",
    "TypeError: cannot read properties of undefined (reading 'total') in {id}",
    "checksum mismatch in segment {n} of the lookup table",
    "the monthly allowance of the SMS provider is used up, dropping {uuid}",
]
FATAL = [
    "panic: assignment to entry in nil map (goroutine {n})",
    "assertion failed: offset {n} is beyond the end of the ring",
    "unrecoverable state in scheduler shard {small}, aborting",
    "terminate called after throwing an instance of std::out_of_range",
]
# `{reason}` is the operating system's error, and `{peer}` the dependency's name or address.
DEPENDENCY_ERRORS = [
    "upstream call to {peer} failed for request {id}: {reason}",
    "cannot fetch account {n} from {peer}: {reason}",
    "giving up on backend {peer} after {small}ms: {reason}",
]
SYSTEM_ERRORS = [
    "could not complete request {id}: {reason}",
    "unhandled exception for {user}: {reason}",
    "operation {uuid} was abandoned: {reason}",
]
BODIES = [
    "Something went wrong on our side, reference {id}",
    "The request could not be served, trace {id}",
    "Sorry, please try again later (ticket {id})",
]
ACCESS = "GET /items/{n} answered with status {status} in {small}ms"
STARTUP = "starting up with {small} worker threads"
DEPLOYS = ["deployed {version}", "released {version} to production", "rollout of {version}", "upgraded to {version}"]
CHANGES = [
    "enabled the flag {word}",
    "applied the playbook {word}",
    "switched to the profile {word}",
    "rotated the credentials of {word}",
    "merged the settings for {word}",
]
LOG_FORMATS = ["json", "logfmt", "python", "java", "nginx"]


def fill(template: str, random: Random, **known: object) -> str:
    """Fills a template with fresh IDs."""
    digits = f"{random.getrandbits(128):032x}"
    return template.format(
        id=digits[:12],
        uuid="-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:])),
        n=random.randrange(1000, 999999),
        small=random.randrange(2, 99),
        ip=f"203.0.113.{random.randrange(1, 255)}",
        user=f"user{random.randrange(100, 9999)}",
        **known,
    )


def phrase(template: str) -> str:
    """The longest fixed part of a template, by which its lines are recognised."""
    parts: list[str] = re.split(r"\{\w+\}", template)
    return max(parts, key=len).strip(" :,(")


def private_phrases() -> list[str]:
    """A phrase of every log line and response body."""
    noise = [template for _, template in STEADY + RARE]
    others = [*NEW_ERRORS, *FATAL, *DEPENDENCY_ERRORS, *SYSTEM_ERRORS, *BODIES, ACCESS, STARTUP]
    return [phrase(template) for template in noise + others]


def log_line(log_format: str, level: str, message: str) -> str:
    now = datetime.now(UTC)
    stamp = now.isoformat(timespec="milliseconds")
    return {
        "json": json.dumps({"time": stamp, "level": level, "msg": message, "pid": os.getpid()}),
        "logfmt": f"ts={stamp} level={level} msg={json.dumps(message)}",
        "python": f"{now.astimezone():%Y-%m-%d %H:%M:%S},{now.microsecond // 1000:03} {level.upper()} app: {message}",
        "java": f"{stamp} {level.upper():5} [exec-{now.microsecond % 8}] o.e.app.Handler - {message}",
        "nginx": f"{now.astimezone():%Y/%m/%d %H:%M:%S} [{level}] {os.getpid()}#0: {message}",
    }[log_format]
