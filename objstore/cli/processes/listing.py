"""The process listing and the age argument that objstore-oldies and objstore-orphans share."""

import argparse
import json
from collections.abc import Sequence

from objstore.cli.terminal import Terminal
from objstore.runtime.process.table import ProcessInfo

WIDTH = 80


def hours(text: str) -> float:
    value = float(text)
    if not 0 <= value <= 1e6:
        raise argparse.ArgumentTypeError(f"{text!r}: expected hours, 0 or more")
    return value


def print_processes(rows: Sequence[ProcessInfo], terminal: Terminal, *, as_json: bool, is_wide: bool = True) -> None:
    """Prints a heading and one line per process. The text output is empty if there are no processes."""
    if as_json:
        found = [{"pid": each.pid, "hours": round(each.age_s / 3600, 2), "command": each.title} for each in rows]
        terminal.say(json.dumps(found, indent=2))
        return
    lines = [f"{'Hours':>7}  {'PID':>7}  Command"] if rows else []
    lines += [f"{each.age_s / 3600:7.0f}  {each.pid:7d}  {each.title}" for each in rows]
    for line in lines:
        terminal.say(line if is_wide else line[:WIDTH])
