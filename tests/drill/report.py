"""The results of runs, their rates, and the goals."""

from collections import Counter
from dataclasses import asdict, dataclass, field
from typing import Any

from .truth import Truth

FIRST_PERCENT_MIN = 80
TOP_THREE_PERCENT_MIN = 95
NO_CAUSE_PERCENT_MIN = 90
NOT_MISLED_PERCENT_MIN = 80


@dataclass
class Result:
    kind: str
    node: str
    service: str
    process: str
    injected: float = 0
    truth: Truth | None = None
    distractions: list[str] = field(default_factory=list)
    # The output of `quorate why`.
    ranking: dict[str, Any] = field(default_factory=dict)
    # Of each notification, the seconds since the injection, `probable_cause` and `log_line`.
    notifications: list[tuple[float, str, str]] = field(default_factory=list)
    # Why the incident was not staged or observed as planned. Any of these fails the drill.
    errors: list[str] = field(default_factory=list)

    @property
    def has_cause(self) -> bool:
        return self.truth is None or bool(self.truth.clues)

    @property
    def rank(self) -> int | None:
        # Process names repeat across nodes.
        candidates = [
            {**it, "kind": ""} if it["kind"] == "process" and self.node not in it["text"] else it
            for it in self.ranking.get("candidates", [])
        ]
        return self.truth.rank(candidates) if self.truth else None

    @property
    def notified(self) -> str:
        """Which notification first had a probable cause, or `wrong` if that was not the injected one."""
        for position, (_, cause, log_line) in enumerate(self.notifications):
            if cause:
                is_right = self.truth is not None and self.truth.is_notified(cause, log_line)
                return "wrong" if not is_right else "follow-up" if position else "first"
        return "none"

    @property
    def is_correct(self) -> bool:
        found = self.ranking.get("found")
        return (found is True and self.rank == 1) if self.has_cause else found is False


@dataclass
class Round:
    seed: int
    duration_s: float
    results: list[Result]
    # The log text and response bodies that reached the receivers without and with `include_excerpts`.
    leaked: list[str]
    opted_in: list[str]

    def to_json(self) -> dict[str, Any]:
        results = [{**asdict(it), "rank": it.rank, "is_correct": it.is_correct} for it in self.results]
        return {**asdict(self), "results": results}


def print_round(round: Round) -> None:
    print(f"\nSeed {round.seed}, {round.duration_s:.0f} s")
    print(f"{'KIND':24} {'RESULT':6} {'RANK':4} {'FIRED':>5} {'NOTIFIED':9} ANSWER")
    for it in round.results:
        verdict = "ERROR" if it.errors else "ok" if it.is_correct else "MISS"
        answer = "; ".join(it.errors) or it.ranking["summary"]
        fired = f"{it.notifications[0][0]:.0f} s" if it.notifications else "-"
        print(f"{it.kind:24} {verdict:6} {it.rank or '-':<4} {fired:>5} {it.notified:9} {answer}")
    for it in round.results:
        if it.truth and it.ranking and not it.is_correct:
            print(f"\n{it.kind} on {it.node}: {it.truth.description}")
            for candidate in it.ranking["candidates"][:3]:
                print(f"  {candidate['score']:.2f} {candidate['kind']:7} {candidate['text']}")
                if candidate["excerpt"]:
                    print(f"{'':15}> {candidate['excerpt']}")


def print_rates(rounds: list[Round]) -> bool:
    """Returns whether every goal is met."""
    results = [it for round in rounds for it in round.results]
    caused, unexplained = ([it for it in results if it.has_cause == wanted] for wanted in (True, False))
    print()
    met = [
        print_rate("Cause first", [it.is_correct for it in caused], FIRST_PERCENT_MIN),
        print_rate("Cause in the top three", [it.rank in (1, 2, 3) for it in caused], TOP_THREE_PERCENT_MIN),
        print_rate("No cause, and said so", [it.is_correct for it in unexplained], NO_CAUSE_PERCENT_MIN),
        print_rate("No wrong cause notified", [it.notified != "wrong" for it in results], NOT_MISLED_PERCENT_MIN),
        print_rate("Staged as planned", [not it.errors for it in results], 100),
    ]
    weak = sum(it.rank in (1, 2, 3) and not it.ranking.get("found") for it in caused)
    print(f"In the top three, but below the score of a probable cause: {weak}")
    for title, group in (("with", caused), ("without", unexplained)):
        count = Counter(it.notified for it in group)
        print(
            f"`probable_cause` in {len(group)} runs {title} a cause: {count['first']} in the first notification,"
            f" {count['follow-up']} in a follow-up, {count['wrong']} wrong, {count['none']} never"
        )
    leaked = sorted({text for round in rounds for text in round.leaked})
    opted_in = {text for round in rounds for text in round.opted_in}
    print(f"Private phrases sent with `include_excerpts`: {len(opted_in)}; without it: {leaked or 'none'}")
    has_lines = any(line for it in results for _, _, line in it.notifications)
    # Otherwise the search for private phrases could pass by finding nothing anywhere.
    return all(met) and not leaked and (bool(opted_in) or not has_lines)


def print_rate(title: str, outcomes: list[bool], percent_min: int) -> bool:
    hits, runs = sum(outcomes), len(outcomes)
    is_met = 100 * hits >= percent_min * runs
    rate = f"{hits} of {runs}, {100 * hits / runs:.0f} %" if runs else "no runs"
    print(f"{title:24} {rate:18} goal {percent_min} %{'' if is_met else ': MISSED'}")
    return is_met
