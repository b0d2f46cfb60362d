"""The query of `objstore logs` and of the console's viewer, and the response to it (doc/formats/console.md).

A machine without a cursor returns its newest matching lines, and a cursor. With that cursor, it returns what has been
written since. Machines keep no state between queries.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from objstore.cluster.log_search.lines import LEVELS, TIME, LogLine, escaped
from objstore.cluster.state.members import NODES_MAX
from objstore.cluster.strict_json import BadFields, Fields

LINES_MAX = 10_000
PAGE_BYTES_MAX = 8 << 20
QUERY_BYTES_MAX = 1 << 20
TEXT_MAX = 1024
_TERMS_MAX = 64
POSITION = re.compile(r"([0-9a-f]{1,8}):([0-9a-f]{1,12})(\+?)")
"""A word of a cursor: a file's identity, the offset of its next line, and + if it can have further lines."""


@dataclass(frozen=True, slots=True)
class LogQuery:
    """A query. A condition that is "" admits every line.

    text: A part of the line, in any case.
    level: The least severe level. A request that got a status of 5xx counts as an error.
    process: The beginning of the name of a log.
    since, until: Times as in LogLine. Both are inclusive.
    last: The most lines that a search returns.
    cursors: Those of the previous response.
    page_bytes: The size of a machine's lines at which it ends its response.
    omits_routine: Whether to leave out the reports of background passes in which nothing has failed.
    terms: Further parts of the line. It must contain one text of each term.
    """

    text: str = ""
    level: str = ""
    node: str = ""
    process: str = ""
    since: str = ""
    until: str = ""
    last: int = 0
    cursors: Mapping[str, str] = field(default_factory=dict)
    page_bytes: int = PAGE_BYTES_MAX
    omits_routine: bool = False
    terms: Sequence[Sequence[str]] = ()

    @classmethod
    def parse(cls, fields: Fields) -> LogQuery:
        """Reads the result of to_json(), whose entries are optional. Raises BadFields."""

        def text(name: str) -> str:
            return fields.text(name, TEXT_MAX) if name in fields else ""

        if text("level") not in ("", *LEVELS):
            raise BadFields(f"level: expected one of {', '.join(LEVELS)}")
        for name in ("since", "until"):
            if text(name) and not TIME.fullmatch(text(name)):
                raise BadFields(f"{name}: expected a time such as 2027-01-31T12:00:00.000Z")
        known = fields.object("cursors") if "cursors" in fields else Fields({}, "cursors")
        cursors = {name: known.text(name, QUERY_BYTES_MAX) for name in known.names(NODES_MAX)}
        if not all(POSITION.fullmatch(word) for cursor in cursors.values() for word in cursor.split()):
            raise BadFields("cursors: expected those of the previous response")
        return cls(
            text("text"),
            text("level"),
            text("node"),
            text("process"),
            text("since"),
            text("until"),
            fields.number("last", 0, LINES_MAX) if "last" in fields else 0,
            cursors,
            fields.number("page_bytes", 1, PAGE_BYTES_MAX) if "page_bytes" in fields else PAGE_BYTES_MAX,
            "omits_routine" in fields and fields.truth("omits_routine"),
            _terms(fields.plain().get("terms", [])),
        )

    def to_json(self) -> dict[str, Any]:
        return asdict(self)


@dataclass(slots=True)
class LogPage:
    """The response of one machine or of all.

    lines: The oldest comes first.
    cursors: By machine, the position after this response.
    nodes, processes: The names that exist, regardless of the query's conditions.
    problems: The reason for each machine or log that is not included.
    unsearched: For each machine that reached a limit of time or size, the time before which it has not searched.
    has_gap: Whether a file was deleted before this reader had reached its end.
    has_more: Whether a machine has further lines, so that the next query should follow at once.
    """

    lines: list[LogLine] = field(default_factory=list)
    cursors: dict[str, str] = field(default_factory=dict)
    nodes: set[str] = field(default_factory=set)
    processes: set[str] = field(default_factory=set)
    problems: dict[str, str] = field(default_factory=dict)
    unsearched: dict[str, str] = field(default_factory=dict)
    has_gap: bool = False
    has_more: bool = False

    @classmethod
    def parse(cls, fields: Fields) -> LogPage:
        """Reads the result of to_json(). Raises BadFields."""
        plain = fields.plain()
        try:
            return cls(
                [LogLine.from_json(each) for each in plain["lines"]],
                _texts(plain["cursors"]),
                set(map(escaped, plain["nodes"])),
                set(map(escaped, plain["processes"])),
                _texts(plain["problems"]),
                _texts(plain["unsearched"]),
                fields.truth("has_gap"),
                fields.truth("has_more"),
            )
        except AttributeError, KeyError, OverflowError, TypeError, ValueError:
            raise BadFields("expected a page of log lines; the node may run a different release") from None

    def to_json(self) -> dict[str, Any]:
        return {
            "lines": [line._asdict() for line in self.lines],
            "cursors": self.cursors,
            "nodes": sorted(self.nodes, key=lambda name: (len(name), name)),
            "processes": sorted(self.processes),
            "problems": self.problems,
            "unsearched": self.unsearched,
            "has_gap": self.has_gap,
            "has_more": self.has_more,
        }

    def add(self, other: LogPage) -> None:
        """Adds the response of another machine. The caller sorts the lines."""
        self.lines += other.lines
        self.cursors |= other.cursors
        self.nodes |= other.nodes
        self.processes |= other.processes
        self.problems |= other.problems
        self.unsearched |= other.unsearched
        self.has_gap |= other.has_gap
        self.has_more |= other.has_more


def _texts(values: Mapping[str, str]) -> dict[str, str]:
    return {escaped(name): escaped(text) for name, text in values.items()}


def _terms(given: Any) -> tuple[tuple[str, ...], ...]:
    """Raises BadFields."""

    def is_list(value: object) -> bool:
        return isinstance(value, list | tuple) and len(value) <= _TERMS_MAX

    def is_term(value: Any) -> bool:
        return is_list(value) and all(
            isinstance(each, str) and len(each) <= TEXT_MAX and each.isprintable() for each in value
        )

    if not is_list(given) or not all(map(is_term, given)):
        raise BadFields(f"terms: expected at most {_TERMS_MAX} lists, each of at most {_TERMS_MAX} texts")
    return tuple(map(tuple, given))
