"""objstore user ACTION DIR: manages the users and access keys in the proxy's [filter:tempauth] section."""

from __future__ import annotations

import argparse
import getpass
import json

from objstore.admin.journal import current_author
from objstore.admin.remote.users import RemoteUsers
from objstore.admin.users.operations import AnyUsers, LocalUsers, new_key
from objstore.admin.users.user_file import NewUser, UserError, parse_name
from objstore.cli.cluster import access_keys
from objstore.cli.cluster.access_keys import report_missed_nodes, require_visible_output
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.core.errors import LockTimeout
from objstore.middleware.auth.tempauth.users import ADMIN

EXAMPLE = """\
example:
  objstore user add ~/cluster photos:alice                    add an administrator of the account AUTH_photos
  objstore user add ~/cluster photos:bob --no-groups          add a user who has access only through ACLs
  objstore user groups ~/cluster photos:bob --group .admin    make the user an owner of the account
  objstore user passwd ~/cluster photos:bob                   prompt for a new key
  objstore user list ~/cluster
  objstore user list-keys ~/cluster                           list S3 access keys; every user starts with one
  objstore user add-key ~/cluster photos:bob --name backup --expires 90d
  objstore user revoke-key ~/cluster OBJXXXXXXXXXXXXXXXXX     revoke this access key only
  objstore user push ~/cluster photos:bob                     send the user again, after another node was down
  objstore user list https://storage.example.com:8090         work remotely, through the console
  objstore user rotate-tokens ~/cluster                       encrypt new tokens with a new key

A running proxy picks up changes within a second. New keys are shown only on a terminal. To print a key later, use
objstore user key, or objstore user secret for the secret of an access key.
"""
_ACTIONS = ("add", "list", "groups", "passwd", "remove", "key", "push", "rotate-tokens", *access_keys.ACTIONS)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    add_cluster(parser)
    user_help = "the user; for revoke-key and secret: the ID of an access key"
    parser.add_argument("user", metavar="ACCOUNT:USER", nargs="?", help=user_help)
    parser.add_argument("--key", help="add, passwd: the key (default: prompt for one or generate one)")
    parser.add_argument(
        "--group", action="append", dest="groups", help="add, groups: a group (.admin); may be repeated"
    )
    parser.add_argument(
        "--no-groups", action="store_const", const=[], dest="groups", help="add, groups: no group at all"
    )
    parser.add_argument("--name", help="add-key: a label for the access key")
    parser.add_argument("--expires", metavar="WHEN", help="add-key: 90d, 12h, 2027-01-31 (default: never)")
    parser.add_argument("--drop-old", action="store_true", help="rotate-tokens: invalidate all existing tokens")
    parser.add_argument(
        "--secrets", action="store_true", help="print new keys and secrets even if the output is not a terminal"
    )
    parser.add_argument(
        "--json", action="store_true", help="list, list-keys: print a JSON list; add-key: print a JSON object"
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.drop_old and arguments.action != "rotate-tokens":
        raise CommandError("--drop-old applies only to user rotate-tokens", code=USAGE)
    with console_of(arguments, terminal) as console:
        if console is not None:
            return _run(arguments, terminal, RemoteUsers(console))
        return _run(arguments, terminal, LocalUsers(existing_directory(arguments), current_author(terminal.environ)))


def _run(arguments: argparse.Namespace, terminal: Terminal, users: AnyUsers) -> int:
    try:
        if arguments.action in access_keys.ACTIONS:
            return access_keys.run(arguments, terminal, users)
        if arguments.action == "rotate-tokens":
            return _rotate_tokens(users, terminal, drop_old=arguments.drop_old)
        if arguments.action == "list":
            _list(users, arguments.json, terminal)
            return OK
        if not arguments.user:
            raise CommandError(f"objstore user {arguments.action} needs ACCOUNT:USER", code=USAGE)
        account, name = parse_name(arguments.user)
        if arguments.action == "key":
            terminal.say(users.key(account, name))
            return OK
        return report_missed_nodes(_change(arguments, terminal, users, account, name), terminal)
    except (UserError, LockTimeout) as error:
        raise CommandError(str(error), code=FAILED) from None


def _rotate_tokens(users: AnyUsers, terminal: Terminal, *, drop_old: bool) -> int:
    missed = users.rotate_tokens(drop_old=drop_old)
    if not missed:
        terminal.say("all nodes now issue tokens with a new key")
        terminal.say(
            "existing tokens are invalid, so users must log in again"
            if drop_old
            else "existing tokens remain valid until they expire"
        )
    return report_missed_nodes(missed, terminal)


def _change(arguments: argparse.Namespace, terminal: Terminal, users: AnyUsers, account: str, name: str) -> list[str]:
    """Applies a change to a user and returns messages about the nodes that did not receive it."""
    if arguments.action == "push":
        return users.push(account, name)
    if arguments.action == "remove":
        return users.remove(account, name)
    if arguments.action == "groups":
        if arguments.groups is None:
            raise CommandError("objstore user groups needs one or more --group options, or --no-groups", code=USAGE)
        return users.change_groups(account, name, tuple(arguments.groups))
    if arguments.action == "add":
        require_visible_output(arguments, terminal, users, is_given=bool(arguments.key))
        groups = (ADMIN,) if arguments.groups is None else tuple(arguments.groups)
        user = NewUser(account, name, arguments.key or new_key(), groups)
        missed = users.add(user)
        if arguments.key is None:
            _show_key(user, users, arguments, terminal)
        return missed
    require_visible_output(arguments, terminal, users, is_given=bool(arguments.key))
    # Check that the user exists before prompting for a key.
    users.find(account, name)
    user = NewUser(account, name, _new_key(arguments, terminal))
    missed = users.change_key(account, name, user.key)
    if arguments.key is None and not terminal.shows_secrets:
        _show_key(user, users, arguments, terminal)
    return missed


def _list(users: AnyUsers, as_json: bool, terminal: Terminal) -> None:
    found = users.all()
    if as_json:
        listed = [{"account": user.account, "user": user.name, "groups": list(user.groups)} for user in found]
        terminal.say(json.dumps(listed, indent=2))
        return
    for user in found:
        terminal.say(f"{user.identity}  {' '.join(user.groups)}".rstrip())


def _new_key(arguments: argparse.Namespace, terminal: Terminal) -> str:
    """Returns the key from --key, prompts for it twice on a terminal, or generates one."""
    if arguments.key:
        return str(arguments.key)
    if not terminal.shows_secrets:
        return new_key()
    key = getpass.getpass("new key: ")
    if getpass.getpass("repeat the key: ") != key:
        raise CommandError("the two keys differ; nothing was changed", code=FAILED)
    return key


def _show_key(user: NewUser, users: AnyUsers, arguments: argparse.Namespace, terminal: Terminal) -> None:
    if terminal.shows_secrets or arguments.secrets:
        terminal.say(f"{user}: key {user.key}")
    else:
        terminal.say(f"{user}: a key was generated; show it with: objstore user key {users.where} {user}")
