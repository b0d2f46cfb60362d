"""Shared code of the object commands: the account's session, the parsing of locations and the formatting of names."""

import argparse
import io
import re
import time
from collections.abc import Callable

from objstore.cli.login import account_of, environment
from objstore.cli.moments import described
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.errors import ClientError, Stopped
from objstore.client.location import RemoteLocation, parse
from objstore.client.login import PasswordV1
from objstore.client.s3 import S3Client, S3Credentials

_OPERATOR = "cluster:admin"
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


def with_s3(arguments: argparse.Namespace, terminal: Terminal, run: Callable[[S3Client], int]) -> int:
    """Like with_account(), for a command that also sends S3 requests.

    The name and the key of a built-in user are an S3 key pair. Other users give theirs in AWS's variables.
    """
    if arguments.account:
        raise CommandError("--account does not apply to buckets; log in as a user of that account", code=USAGE)
    environ = environment(terminal)
    from_variables = S3Credentials(environ.get("AWS_ACCESS_KEY_ID", ""), environ.get("AWS_SECRET_ACCESS_KEY", ""))

    def run_with_client(account: Account) -> int:
        login = account.session.login
        pairs = [S3Credentials(login.user, login.key)] if isinstance(login, PasswordV1) else []
        # A signature cannot name an access key that contains white space.
        return run(S3Client(account, [pair for pair in (*pairs, from_variables) if len(pair.key_id.split()) == 1]))

    return with_account(arguments, terminal, run_with_client)


def has_s3_credentials(account: Account, terminal: Terminal) -> bool:
    """Returns whether the login has a key pair, as with_s3() takes it."""
    return isinstance(account.session.login, PasswordV1) or bool(environment(terminal).get("AWS_ACCESS_KEY_ID"))


def as_of(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> Account:
    """Returns the account as of the option --at, and shows how that time was understood."""
    if arguments.at is None:
        return account
    if "place" in arguments and not arguments.place.container:
        raise CommandError("--at needs a bucket", code=USAGE)
    terminal.stderr.write(f"as of {described(arguments.at, time.time())}\n")
    return Account(account.session, arguments.at.normal)


def as_operator(arguments: argparse.Namespace, terminal: Terminal) -> argparse.Namespace:
    """Returns the operator's login for the account of a local cluster's first user, unless a user is given."""
    is_local = arguments.auth is None and (arguments.cluster or environment(terminal).get("OBJSTORE_CLUSTER"))
    if not is_local or arguments.user is not None:
        return arguments
    login = argparse.Namespace(**vars(arguments))

    def switch(account: Account) -> int:
        login.user, login.key, login.account = _OPERATOR, None, account.name
        return OK

    with_account(arguments, terminal, switch)
    return login


def bucket_name(text: str) -> str:
    """Parses the name of a bucket, as an argparse type. It may be written as s3://NAME/."""
    where = place(text.strip())
    if not where.container or where.name:
        raise argparse.ArgumentTypeError(f"{text!r}: expected the name of a bucket, without an object or a folder")
    return where.container


def bucket_place(text: str) -> RemoteLocation:
    """Parses a bucket, optionally with an object or a folder, as an argparse type."""
    where = place(text)
    if not where.container:
        raise argparse.ArgumentTypeError(f"{text!r}: expected the name of a bucket")
    return where


def place(text: str) -> RemoteLocation:
    """Parses the location of a bucket or an object, as an argparse type."""
    try:
        return parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def not_found_message(where: RemoteLocation) -> str:
    """Returns the message for a location that does not exist or is hidden from this user."""
    kind = "object" if where.name else "bucket" if where.container else "account"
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
