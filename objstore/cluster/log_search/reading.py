"""One machine's response to a LogQuery.

A search reads all logs backwards together, so that it has covered each of them back to the same time when it reaches a
limit. It holds one block of each log in memory, apart from its result.
"""

import heapq
import json
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from operator import attrgetter, itemgetter
from urllib.parse import quote

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.log_search.files import LogFile, NamedLog, logs_in
from objstore.cluster.log_search.lines import LEVELS, STANDARD_ERROR, LogLine, escaped, parsed_line, time_text
from objstore.cluster.log_search.pages import POSITION, LogPage, LogQuery

THIS_MACHINE = "this machine"
"""The name of a directory that has no members file."""
SEARCH_S, FOLLOW_S = 4.0, 1.0
"""The time after which a machine responds with what it has found."""
_FOLLOW_BYTES_MAX = 1 << 20
_LINE_OVERHEAD_BYTES = 150
"""The size of a line's JSON without its message."""
_FAILED_REQUEST = re.compile(r"(\S+ ){3}[A-Z]+ \S+ HTTP/1\.[01] 5\d\d ")
"""A line of the access log, whose level is the same for all statuses."""
_ROUTINE = re.compile(
    rb'(\S+ info \S+ \d+ |\{.*?"message":")pass ended daemon=\S+ \S+ \S+ complete=yes'
    rb"(?!.*(fail|error|quarantin|damag|lost)\w*=[1-9])"
)
"""The report of a pass (daemon/runner.py) that is complete and has counted no problem, in either format of the logs."""

_OpenLog = tuple[NamedLog, list[LogFile]]


def machine_page(directory: ClusterDirectory, machine: str, query: LogQuery) -> LogPage:
    """Returns the response of a directory, which is the member `machine` or THIS_MACHINE. Blocks and raises OSError."""
    nodes = directory.node_names()
    logs = logs_in(directory, machine if machine != THIS_MACHINE else nodes[0] if len(nodes) == 1 else "")
    page = LogPage(nodes=set(map(escaped, nodes)))
    with ExitStack() as resources:
        opened = []
        for log in logs:
            try:
                files = log.open_files(resources)
            except PermissionError as error:
                files, problem = [], escaped(f"{error.filename}: {error.strerror}")
                page.problems |= {escaped(f"{log.process} on {machine}"): problem} if _is_wanted(log, query) else {}
            if files:
                page.processes.add(escaped(log.process))
                opened += [(log, files)] if _is_wanted(log, query) else []
        page.add(_follow(opened, machine, query) if machine in query.cursors else _search(opened, machine, query))
    return page


def _is_wanted(log: NamedLog, query: LogQuery) -> bool:
    return query.node in ("", log.node) and log.process.startswith(query.process)


def _search(logs: Sequence[_OpenLog], machine: str, query: LogQuery) -> LogPage:
    page = LogPage(cursors={machine: _cursor(logs, {file.identity: file.end for _, each in logs for file in each})})
    deadline, size_bytes = time.monotonic() + SEARCH_S, 0
    for reached, line in heapq.merge(*(_backwards(*each, query) for each in logs), key=itemgetter(0), reverse=True):
        if len(page.lines) == query.last:
            break
        if size_bytes >= query.page_bytes or time.monotonic() > deadline:
            page.unsearched[machine] = reached
            break
        if line is not None:
            page.lines.append(line)
            size_bytes += _size(line)
    page.lines.reverse()
    return page


def _backwards(log: NamedLog, files: list[LogFile], query: LogQuery) -> Iterator[tuple[str, LogLine | None]]:
    """Yields the matching lines with their times, the newest first, and after each block its first time with None."""
    matcher = _Matcher(log, query)
    for file in files:
        for block in file.blocks_backwards():
            began = _first_time(block, file)
            if not query.until or began <= query.until:
                yield from ((line.time, line) for line in reversed(matcher.lines(block, began)))
            if began < query.since:
                return
            yield began, None


def _follow(logs: Sequence[_OpenLog], machine: str, query: LogQuery) -> LogPage:
    words = [found for word in query.cursors[machine].split() if (found := POSITION.fullmatch(word))]
    known = {int(word[1], 16): int(word[2], 16) for word in words}
    offsets = {file.identity: known.get(file.identity, 0) for _, files in logs for file in files}
    # A file that has shrunk was truncated, and then began with the same line again.
    offsets |= {file.identity: 0 for _, files in logs for file in files if offsets[file.identity] > file.end}
    page = LogPage(has_gap=any(word[3] and int(word[1], 16) not in offsets for word in words))
    deadline, room_bytes = time.monotonic() + FOLLOW_S, min(query.page_bytes, _FOLLOW_BYTES_MAX)
    # The quiet logs come first, so that a busy access log cannot delay their warnings.
    for log, files in sorted(logs, key=lambda each: sum(file.end - offsets[file.identity] for file in each[1])):
        matcher = _Matcher(log, query)
        for file in reversed(files):
            while not page.has_more and offsets[file.identity] < file.end:
                block = file.block_at(offsets[file.identity])
                offsets[file.identity] = offsets[file.identity] + len(block) if block else file.end
                lines = matcher.lines(block, _first_time(block, file))
                page.lines += lines
                room_bytes -= sum(map(_size, lines))
                page.has_more = room_bytes <= 0 or time.monotonic() > deadline
    page.lines.sort(key=attrgetter("time"))
    page.cursors[machine] = _cursor(logs, offsets)
    return page


def _cursor(logs: Sequence[_OpenLog], offsets: dict[int, int]) -> str:
    """Lists every file, because a process writes to a rotated one until it has noticed the rotation."""
    return " ".join(
        f"{file.identity:x}:{offsets[file.identity]:x}{'+' * (file is files[0] or offsets[file.identity] < file.end)}"
        for _, files in logs
        for file in files
    )


def _first_time(block: bytes, file: LogFile) -> str:
    return parsed_line(block.partition(b"\n")[0], "", "", time_text(file.modified_s)).time


def _size(line: LogLine) -> int:
    return len(line.message) + _LINE_OVERHEAD_BYTES


class _Matcher:
    """Selects the lines of one log. Byte searches reject most blocks and lines before any is parsed."""

    def __init__(self, log: NamedLog, query: LogQuery) -> None:
        self._log = log
        self._query = query
        self._levels = LEVELS[LEVELS.index(query.level or "debug") :]
        self._terms = [_spellings(term) for term in ([query.text], *query.terms)]
        has_marks = "info" not in self._levels and log.process != STANDARD_ERROR
        marks = (form.format(level) for level in self._levels for form in ("z {} ", '"level":"{}"'))
        self._level_marks = [*(each.encode() for each in marks), b" http/1.0 5", b" http/1.1 5"] if has_marks else [b""]

    def lines(self, block: bytes, default_time: str) -> list[LogLine]:
        """Returns the matching lines of a block, the oldest first."""
        if self._query.omits_routine:
            block = b"\n".join(raw for raw in block.split(b"\n") if not _ROUTINE.match(raw))
        if not self._may_match(block):
            return []
        log, query = self._log, self._query
        candidates = (raw for raw in block.split(b"\n") if raw and self._may_match(raw))
        found = (parsed_line(raw, log.node, log.process, default_time) for raw in candidates)
        in_time = (line for line in found if query.since <= line.time <= (query.until or line.time))
        return sorted((line for line in in_time if self._is_severe(line)), key=attrgetter("time"))

    def _is_severe(self, line: LogLine) -> bool:
        return line.level in self._levels or ("error" in self._levels and bool(_FAILED_REQUEST.match(line.message)))

    def _may_match(self, data: bytes) -> bool:
        lower = data.lower()
        return all(any(text in lower for text in term) for term in (*self._terms, self._level_marks))


def _spellings(texts: Sequence[str]) -> set[bytes]:
    """The access log percent-encodes names, and JSON escapes them."""
    spelled = (each for text in texts for each in (text, quote(text, safe="/"), json.dumps(text)[1:-1]))
    return {each.encode().lower() for each in spelled}
