"""One action of objstore iam, and the reading of the policy files that actions take."""

import argparse
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from objstore.admin.users.iam_client import IamClient
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import USAGE, CommandError, Terminal, decode_input
from objstore.core.text_files import TextEncodingError, decoded

Outcome = str | dict[str, Any] | list[dict[str, str]]
"""A sentence, the fields of one entry, or a listing whose rows have a name and an ARN."""


class IamCommand(NamedTuple):
    """One action of objstore iam.

    operands: The names of its operands, for the usage.
    options: The attribute names of the options that it takes.
    """

    operands: str
    help: str
    run: Callable[[IamClient, argparse.Namespace, Terminal], Outcome]
    options: tuple[str, ...] = ()


def read_document(file: str, terminal: Terminal) -> str:
    """Returns the text of a file, or of standard input for `-`. Raises CommandError."""
    try:
        return decode_input((terminal.stdin or sys.stdin).read) if file == "-" else decoded(Path(file).read_bytes())
    except OSError as error:
        raise CommandError(printable(f"{file}: {error.strerror}"), code=USAGE) from None
    except TextEncodingError as error:
        raise CommandError(printable(f"{file}: {error}"), code=USAGE) from None
