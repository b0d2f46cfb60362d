"""The context that every objstore-ring-builder command receives: its arguments, its files and the standard streams."""

import argparse
import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, TextIO

from objstore.cli.ring_builder.files import RingFiles
from objstore.cli.terminal import read_confirmation

EXIT_OK = 0
EXIT_WARNING = 1
EXIT_ERROR = 2


class RingBuilderCommandError(Exception):
    """An error that ends a command with exit code 2 before anything is changed.

    The message is shown to the operator.
    """


@dataclass(frozen=True, slots=True)
class RingBuilderSession:
    arguments: argparse.Namespace
    files: RingFiles
    stdin: TextIO
    stdout: TextIO
    stderr: TextIO

    def say(self, text: str = "") -> None:
        print(text, file=self.stdout)

    def warn(self, text: str) -> None:
        print(text, file=self.stderr)

    def say_json(self, value: Any) -> None:
        """Prints a value that consists of lists, dicts, strings and numbers as JSON."""
        json.dump(value, self.stdout, indent=2)
        self.stdout.write("\n")

    def confirm(self, question: str) -> bool:
        """Prompts for confirmation. Any input other than yes, including end of input, means no."""
        self.stdout.write(f"{question} (y/N) ")
        self.stdout.flush()
        return read_confirmation(self.stdin)


def table(headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Formats a table with fitted columns. All columns but the first are right-aligned."""
    widths = [max(map(len, column)) for column in zip(headings, *rows, strict=True)]
    lines = []
    for row in (headings, *rows):
        cells = [
            text.ljust(width) if not n else text.rjust(width)
            for n, (text, width) in enumerate(zip(row, widths, strict=True))
        ]
        lines.append("  ".join(cells).rstrip())
    return "\n".join(lines)
