"""A line of a log as a value, parsed from any format that a node writes. This module does no I/O.

    2027-01-02T16:00:00.123Z warning objstore.updater 4711 text       runtime/telemetry/logs.py
    {"time":"2027-01-02T16:00:00.123Z","level":"warning",…}            the same with --log-format json
    2027/01/02 16:00:00 [4711] text                                    the rsync daemon, in local time
    any other text                                                     standard error, or a torn line

Every field of a LogLine is printable, so it can be sent to a terminal.
"""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, NamedTuple

LEVELS = ("debug", "info", "warning", "error", "critical")
MESSAGE_MAX = 16_384
"""The most characters of a message that are kept. The middle is cut, because a traceback ends with its cause."""
TIME = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\.[0-9]{3}Z")
"""The form of all times. Such texts sort in chronological order."""
STANDARD_ERROR = "stderr"
"""The log of crashes, whose lines have no level and count as errors."""
_TEXT = re.compile(rf"({TIME.pattern}) ({'|'.join(LEVELS)}) (\S+) ([0-9]{{1,10}}) (.*)", re.DOTALL)
_RSYNC = re.compile(r"([0-9]{4}/[0-9]{2}/[0-9]{2} [0-9:]{8}) \[([0-9]{1,10})\] (.*)", re.DOTALL)


class LogLine(NamedTuple):
    """One line.

    node: It is "" for a process that all nodes of a directory share, such as their proxy.
    process: The name of the log without its node, such as "daemons".
    logger, pid: They are "" and 0 if the line does not have them.
    """

    time: str
    node: str
    process: str
    level: str
    logger: str
    pid: int
    message: str

    @classmethod
    def from_json(cls, fields: Mapping[str, Any]) -> LogLine:
        """Reads the result of _asdict() from another machine. Raises KeyError, TypeError or ValueError."""
        texts = {name: escaped(str(fields[name])) for name in cls._fields if name != "pid"}
        return cls(pid=int(fields["pid"]), **texts)

    def __str__(self) -> str:
        source = f"{self.node}/{self.process}" if self.node else self.process
        return " ".join(str(word) for word in (self.time, source, *self[3:]) if word)


def parsed_line(raw: bytes, node: str, process: str, default_time: str) -> LogLine:
    """Parses a line without its line feed. `default_time` is used if the line has no time."""
    text = raw.decode("utf-8", "backslashreplace")
    time, level, logger, pid, message = _fields(text) or (default_time, _default_level(process), "", 0, text)
    if len(message) > MESSAGE_MAX:
        message = f"{message[: MESSAGE_MAX // 2]} [...] {message[-MESSAGE_MAX // 2 :]}"
    return LogLine(time, escaped(node), escaped(process), level, escaped(logger), pid, escaped(message))


def time_text(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def escaped(text: str) -> str:
    """Spells out control characters, and all others that are invisible or change the writing direction."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else each.encode("unicode_escape").decode() for each in text)


def _default_level(process: str) -> str:
    return "error" if process == STANDARD_ERROR else "info"


def _fields(text: str) -> tuple[str, str, str, int, str] | None:
    """Returns the time, the level, the logger, the pid and the message, or None for an unknown format."""
    if found := _TEXT.fullmatch(text):
        return found[1], found[2], found[3], int(found[4]), found[5]
    with suppress(ValueError, TypeError, KeyError, OverflowError, RecursionError):
        if found := _RSYNC.fullmatch(text):
            seconds = datetime.strptime(found[1], "%Y/%m/%d %H:%M:%S").timestamp()
            return time_text(seconds), "info", "", int(found[2]), found[3]
        fields = json.loads(text)
        if TIME.fullmatch(fields["time"]) and fields["level"] in LEVELS:
            traceback = f' traceback="{fields["traceback"]}"' if "traceback" in fields else ""
            message = f"{fields['message']}{traceback}"
            return fields["time"], fields["level"], str(fields["logger"]), int(fields["pid"]), message
    return None
