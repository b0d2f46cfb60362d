"""Shared code of the object commands: the account's session, the parsing of locations and the formatting of names."""

from __future__ import annotations

import argparse
import io
import re
from collections.abc import Callable

from objstore.cli.login import account_of
from objstore.cli.terminal import FAILED, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.errors import ClientError, Stopped
from objstore.client.location import RemoteLocation, parse

_CONTROL = re.compile("[\x00-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def with_account(arguments: argparse.Namespace, terminal: Terminal, run: Callable[[Account], int]) -> int:
    """Calls `run` with the account and closes the session afterwards.

    Cluster and network errors become CommandError.
    """
    if isinstance(terminal.stdout, io.TextIOWrapper):
        # Names can contain any character, so a terminal that does not use UTF-8 must not abort the command.
        terminal.stdout.reconfigure(errors="backslashreplace")
    account = account_of(arguments, terminal)
    try:
        return run(account)
    except Stopped:
        raise KeyboardInterrupt from None
    except ClientError as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    finally:
        account.session.close()


def place(text: str) -> RemoteLocation:
    """Parses a container or object location, as an argparse type."""
    try:
        return parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def not_found_message(where: RemoteLocation) -> str:
    """Returns the message for a location that does not exist or is hidden from this user."""
    kind = "object" if where.name else "container" if where.container else "account"
    return f"{printable(str(where))}: there is no such {kind}"


def printable(text: str) -> str:
    """Escapes characters that would end a line, move the cursor or change the writing direction."""
    return _CONTROL.sub(lambda found: found[0].encode("unicode_escape").decode("ascii"), text)


def format_size(count: int, is_human: bool) -> str:
    """Formats a byte count. With is_human, counts of 1024 or more get a unit and use at most six characters."""
    if not is_human or count < 1024:
        return str(count)
    size = float(count)
    for unit in "KMGTPE":
        size /= 1024
        if size < 999.5 or unit == "E":
            break
    return f"{size:.1f}{unit}" if size < 9.95 else f"{size:.0f}{unit}"
