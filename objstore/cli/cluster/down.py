"""objstore down DIR: stops a running cluster and waits until it has exited."""

import argparse

from objstore.cli.cluster.arguments import add_directory, existing_directory, supervisor_response
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.runtime.polling import polls
from objstore.runtime.process.lock import is_held

EXAMPLE = """\
example:
  objstore down ~/cluster

Requests in progress may finish first, for up to 30 seconds or the --graceful-timeout of `objstore up`.
"""
_TIMEOUT_S = 10.0
_POLL_S = 0.02


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    response = supervisor_response(directory, {"do": "stop"})
    pid, timeout_s = response["pid"], response.get("timeout_s", 0.0) + _TIMEOUT_S
    if all(is_held(directory.run) for _ in polls(timeout_s, _POLL_S)):
        raise CommandError(f"{directory.root}: supervisor {pid} did not exit within {timeout_s:.0f} s", code=FAILED)
    terminal.note(directory=str(directory.root))
    terminal.say(f"{directory.root}: stopped")
    return OK
