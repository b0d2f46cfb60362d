"""A command's streams and environment, its exit codes, and the exception that ends it."""

import json
import os
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TextIO

from objstore.cli.file_errors import described
from objstore.core.text_files import TextEncodingError, decoded
from objstore.runtime.config.errors import EX_CONFIG, ConfigError

OK = 0
FAILED = 1
USAGE = 2
INTERRUPTED = 130


class CommandError(Exception):
    """An error that ends a command. `lines` are printed to standard error, and `code` is the exit code."""

    def __init__(self, *lines: str, code: int = EX_CONFIG) -> None:
        super().__init__("\n".join(lines))
        self.lines = lines
        self.code = code


def stop_writing() -> None:
    """Redirects standard output to /dev/null after BrokenPipeError, so that Python does not report the error again at
    exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def decode_input(read: Callable[[], str]) -> str:
    """Returns the text that read() gets from standard input, which may come from a file or another system's shell.

    Raises TextEncodingError, which ends the command with its message.
    """
    try:
        data = read().encode("utf-8", "surrogateescape")
    except UnicodeDecodeError as error:
        data = error.object
    try:
        return decoded(data)
    except TextEncodingError as error:
        raise TextEncodingError(f"standard input, line {error.line}: {error}", error.line) from None


def read_confirmation(stdin: TextIO) -> bool:
    """Reads a line and returns whether it is yes. Anything else, including end of input, is no. Raises
    TextEncodingError."""
    return decode_input(stdin.readline).strip().lower() in ("y", "yes")


@dataclass(slots=True)
class JsonReport:
    """The output of a command that has --json but prints text. It becomes one object, with the text as `message`."""

    fields: dict[str, object] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)
    is_printed: bool = False


@dataclass(frozen=True, slots=True)
class Terminal:
    """The streams and the environment of a command. If stdin is None, prompts read the process's standard input.

    problem_line: Returns the line that reports a warning or an error.
    report: Collects the text instead of standard output, if it is to be printed as JSON.
    """

    stdout: TextIO
    stderr: TextIO
    environ: Mapping[str, str]
    stdin: TextIO | None = None
    problem_line: Callable[[str], str] = "objstore: {}".format
    report: JsonReport | None = None

    def say(self, text: str = "") -> None:
        if self.report is None:
            print(text, file=self.stdout, flush=True)
        elif self.report.is_printed:
            print(json.dumps({"message": text}), file=self.stdout, flush=True)
        else:
            self.report.lines.append(text)

    def note(self, **fields: object) -> None:
        """Adds fields to the report, so that a program need not parse its message."""
        if self.report is not None:
            self.report.fields |= fields

    def print_report(self) -> None:
        """Prints the report, once. A command that keeps running calls this early, and then prints JSON lines."""
        if self.report is not None and not self.report.is_printed:
            self.report.is_printed = True
            whole = {**self.report.fields, "message": "\n".join(self.report.lines)}
            print(json.dumps(whole), file=self.stdout, flush=True)

    def say_if_open(self, text: str) -> None:
        """Prints like say(), but ignores a closed pipe or terminal. This is for processes that outlive their reader."""
        try:
            self.say(text)
        except OSError:
            return

    def report_problem(self, text: str) -> None:
        print(self.problem_line(text), file=self.stderr, flush=True)

    @property
    def is_interactive(self) -> bool:
        """Whether a user is at a terminal and can respond to a prompt."""
        stdin = self.stdin or sys.stdin
        return stdin is not None and stdin.isatty() and self.stdout.isatty()

    def confirm(self, question: str) -> bool:
        """Prompts for confirmation. Any input other than yes, including end of input, means no."""
        self.stdout.write(f"{question} (y/N) ")
        self.stdout.flush()
        return read_confirmation(self.stdin or sys.stdin)

    @property
    def shows_secrets(self) -> bool:
        """Whether standard output is a terminal. A key is written to a file or a pipe only on explicit request."""
        return self.stdout.isatty()


def run_command(run: Callable[[], int], terminal: Terminal) -> int:
    """Runs a command and converts expected exceptions to messages and an exit code. A bug keeps its traceback."""
    try:
        return run()
    except CommandError as error:
        for line in error.lines:
            terminal.report_problem(line)
        return error.code
    except TextEncodingError as error:
        terminal.report_problem(str(error))
        return USAGE
    except ConfigError as error:
        for problem in error.problems:
            terminal.report_problem(str(problem))
        return EX_CONFIG
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        stop_writing()
        return OK
    except OSError as error:
        if error.filename is None:
            raise
        terminal.report_problem(described(error))
        return EX_CONFIG
