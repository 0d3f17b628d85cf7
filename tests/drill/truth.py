"""What counts as naming an injected cause."""

import re
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from .program import Program
from .wording import phrase

# Candidates are recognised by an injected name or value, and by any ordinary word for what happened to it.
CPU = r"cpu|\bcores?\b|processor"
MEMORY = r"memory|resident|\brss\b"
WRITES = r"writ|wrote"
DESCRIPTORS = r"descriptor|filedesc|\bfds?\b|_fds?\b|_fd_|open files"
RESTARTS = r"restart|start_time|started again|crash.?loop"
SUSPENDED = r"suspend|\bstopped\b(?! running)|sigstop|frozen|paused"
GONE = r"exit|\bended|stopped|\bgone\b|disappear|no longer|died|killed|terminat|not running|num_procs"
UNREACHABLE = r"\bdown\b|servicedown|targetdown|\bup\b[{` ].*\b0\b|probe_success"
INCREASE = r"\brose|\brise|grew|increas|jump|surg|climb|higher|\bup from"


@dataclass(frozen=True)
class Clue:
    """A candidate of one of `kinds`, whose text matches all of `text` and whose excerpt matches all of `excerpt`."""

    kinds: tuple[str, ...]
    text: tuple[str, ...] = ()
    excerpt: tuple[str, ...] = ()
    # Sets the injected change apart from an earlier one with the same words.
    time_min: float = 0

    def matches(self, candidate: dict[str, Any]) -> bool:
        return (
            candidate["kind"] in self.kinds
            and all(re.search(pattern, candidate["text"], re.IGNORECASE) for pattern in self.text)
            and all(re.search(pattern, candidate["excerpt"], re.IGNORECASE) for pattern in self.excerpt)
            and (not self.time_min or datetime.fromisoformat(candidate["time"]).timestamp() >= self.time_min)
        )


@dataclass(frozen=True)
class Truth:
    """Any one of the clues names the cause. Without clues, nothing that Quorate can record explains the incident."""

    description: str
    clues: tuple[Clue, ...] = ()

    def rank(self, candidates: list[dict[str, Any]]) -> int | None:
        """The position, from 1, of the first candidate that names the cause."""
        return next((n for n, it in enumerate(candidates, 1) if any(clue.matches(it) for clue in self.clues)), None)

    def is_notified(self, cause: str, log_line: str) -> bool:
        """A notification has neither the kind nor the time of its cause, and quotes a line with any cause."""
        quoted = log_line if re.search(r"error|warning", cause) else ""
        loose = (replace(clue, kinds=("",), time_min=0) for clue in self.clues)
        return any(clue.matches({"kind": "", "text": cause, "excerpt": quoted}) for clue in loose)


def word(*words: str) -> str:
    """A pattern for any of the words, but not as part of a longer name or number."""
    return rf"(?<![\w.-])(?:{'|'.join(map(re.escape, words))})(?![\w-]|\.\d)"


def change(text: str) -> Clue:
    return Clue(("change",), text=(word(text),))


def about(program: Program, *patterns: str, kinds: tuple[str, ...] = ("process", "series")) -> Clue:
    return Clue(kinds, text=(word(program.name, program.process), *patterns))


def line(template: str, *patterns: str) -> Clue:
    """A log line that itself states the fault, whichever kind of candidate quotes it."""
    return Clue(("log", "process", "change", "alert"), excerpt=(re.escape(phrase(template)), *patterns))
