"""objstore down DIR: stops a running cluster and waits until it has exited."""

from __future__ import annotations

import argparse
import time

from objstore.cli.cluster.arguments import add_directory, existing_directory, supervisor_response
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.runtime.process.lock import is_held

EXAMPLE = """\
example:
  objstore down ~/cluster
"""
_TIMEOUT_S = 10.0
_POLL_S = 0.02


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    pid = supervisor_response(directory, {"do": "stop"})["pid"]
    end = time.monotonic() + _TIMEOUT_S
    while is_held(directory.run):
        if time.monotonic() > end:
            raise CommandError(f"{directory.root}: supervisor {pid} did not exit within {_TIMEOUT_S:g} s", code=FAILED)
        time.sleep(_POLL_S)
    terminal.say(f"{directory.root}: stopped")
    return OK
