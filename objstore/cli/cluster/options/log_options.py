"""The options of `objstore up` that select the destination and the format of the logs."""

import argparse
import logging
from contextlib import AbstractContextManager
from dataclasses import replace

from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.telemetry import logs
from objstore.runtime.telemetry.log_stream import collected_on_stdout


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("logs")
    group.add_argument(
        "--log",
        type=str.lower,
        choices=("files", "stdout"),
        default="files",
        help="write the logs to files in DIR/log, or to standard output (default: %(default)s)",
    )
    group.add_argument(
        "--log-format",
        type=str.lower,
        choices=("text", "json"),
        default="text",
        help="json writes one JSON object per line (default: %(default)s)",
    )


def with_json_problems(terminal: Terminal) -> Terminal:
    """Returns a terminal that reports warnings as lines of the JSON log."""
    return replace(terminal, problem_line=_json_warning)


def _json_warning(text: str) -> str:
    record = logs.LineRecord("objstore.up", logging.WARNING, text.removeprefix("warning: "))
    return logs.JsonFormatter("supervisor").format(record)


def applied(arguments: argparse.Namespace, directory: ClusterDirectory) -> AbstractContextManager[None]:
    """Returns the context in which all processes log as the options request. Raises CommandError."""
    is_json = arguments.log_format == "json"
    if arguments.log == "files":
        return logs.using(logs.LogOutput(is_json))
    if arguments.detach:
        raise CommandError("--log stdout cannot be used with --detach, which closes standard output", code=USAGE)
    return collected_on_stdout(directory.log, is_json=is_json, copies=directory.recent_logs)
