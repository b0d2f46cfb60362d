"""objstore user add-key|list-keys|revoke-key|secret: manages the access keys with which S3 clients sign
requests."""

import argparse
import json
import time

from objstore.admin.users.operations import AnyUsers, access_key_to_json
from objstore.admin.users.user_file import parse_name
from objstore.cli.expiry import expiry
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair

ACTIONS = ("add-key", "list-keys", "revoke-key", "secret")


def run(arguments: argparse.Namespace, terminal: Terminal, users: AnyUsers) -> int:
    """Runs one of ACTIONS and returns the exit code. Raises UserError or ConfigError."""
    if arguments.action == "list-keys":
        return _list(users.access_keys(), arguments, terminal)
    if not arguments.user:
        what = "ACCOUNT:USER" if arguments.action == "add-key" else "the ID of an access key"
        raise CommandError(f"objstore user {arguments.action} needs {what}", code=USAGE)
    if arguments.action == "secret":
        if not (secret := users.secret(arguments.user)):
            raise CommandError(
                f"the secret of {arguments.user} comes from a variable and is not stored; objstore env shows other "
                "keys of the owner",
                code=FAILED,
            )
        terminal.note(secret=secret)
        terminal.say(secret)
        return OK
    if arguments.action == "revoke-key":
        return report_missed_nodes(users.revoke_access_key(arguments.user), terminal)
    return _add(users, arguments, terminal)


def report_missed_nodes(missed: list[str], terminal: Terminal) -> int:
    """Prints the messages about nodes that did not receive a change, and returns the exit code."""
    for line in missed:
        terminal.report_problem(line)
    return FAILED if missed else OK


def require_visible_output(
    arguments: argparse.Namespace, terminal: Terminal, users: AnyUsers, *, is_given: bool = False
) -> None:
    """Raises CommandError if a secret that is about to be generated could neither be shown now nor be retrieved
    later."""
    is_shown = arguments.secrets or (terminal.shows_secrets and not arguments.json)
    if not (users.can_reveal_keys or is_given or is_shown):
        raise CommandError(
            "nothing was changed: the output is not a terminal, so the new secret would not be shown; add "
            "--secrets to print it",
            code=USAGE,
        )


def _add(users: AnyUsers, arguments: argparse.Namespace, terminal: Terminal) -> int:
    require_visible_output(arguments, terminal, users)
    identity = ":".join(parse_name(arguments.user))
    try:
        until_s = expiry(arguments.expires, time.time()) if arguments.expires else None
    except ValueError as error:
        raise CommandError(f"--expires {error}", code=USAGE) from None
    try:
        pair, missed = users.add_access_key(identity, until_s, arguments.name or "")
    except ValueError as error:
        raise CommandError(f"--name: {error}", code=USAGE) from None
    if arguments.json:
        secret = {"secret": pair.secret} if arguments.secrets else {}
        terminal.say(json.dumps(access_key_to_json(pair) | secret, indent=2))
    elif terminal.shows_secrets or arguments.secrets:
        terminal.say(f"{identity}: access key {pair.id}, secret key {pair.secret}")
    else:
        command = f"objstore user secret --cluster {users.where} {pair.id}"
        terminal.say(f"{identity}: access key {pair.id}; show its secret with: {command}")
    return report_missed_nodes(missed, terminal)


def _list(known: list[KeyPair], arguments: argparse.Namespace, terminal: Terminal) -> int:
    pairs = [pair for pair in known if arguments.user in (None, pair.identity)]
    if arguments.json:
        terminal.say(json.dumps([access_key_to_json(pair) for pair in pairs], indent=2))
        return OK
    for pair in pairs:
        expired = "" if pair.is_valid(time.time()) else " (expired)"
        until = f"  until {pair.until}{expired}" if pair.until else ""
        terminal.say(f"{pair.id}  {pair.identity}{until}  {pair.name}".rstrip())
    return OK
