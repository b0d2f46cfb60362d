"""objstore user ACTION: manages the users and access keys in the proxy's [filter:tempauth] section."""

import argparse
import getpass
import json
import shlex
from dataclasses import replace

from objstore.admin.journal import current_author
from objstore.admin.remote.users import RemoteUsers
from objstore.admin.users.operations import AnyUsers, LocalUsers, new_key
from objstore.admin.users.user_file import NewUser, UserError, parse_name
from objstore.cli.cluster import access_keys, user_list, user_rights
from objstore.cli.cluster.access_keys import report_missed_nodes, require_visible_output
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.core.errors import LockTimeout
from objstore.proxy.authz.bucket_grants import READ, WRITE, granted_buckets
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import ADMIN

EXAMPLE = """\
example:
  objstore user add app --read logs --write photos   add a user for these buckets, and show the S3 key pair
  objstore user groups app --read photos             replace the user's rights
  objstore user add photos:alice                     add an administrator of the account photos
  objstore user add photos:bob --no-groups           add a user who has access only through ACLs
  objstore user groups photos:bob --group .admin     make the user an owner of the account
  objstore user passwd photos:bob                    prompt for a new key
  objstore user list
  objstore user list-keys                            list S3 access keys; every user starts with one
  objstore user add-key photos:bob --name backup --expires 90d
  objstore user revoke-key OBJXXXXXXXXXXXXXXXXX      revoke this access key only
  objstore user push photos:bob                      make this node's line of the user the cluster's
  objstore user list --cluster https://storage.example.com:8090   work remotely, through the console
  objstore user rotate-tokens                        encrypt new tokens with a new key

A running proxy picks up changes within a second. New keys are shown only on a terminal. To print a key later, use
objstore user key, or objstore user secret for the secret of an access key.
"""
_ACTIONS = ("add", "list", "groups", "passwd", "remove", "key", "push", "rotate-tokens", *access_keys.ACTIONS)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    add_cluster(parser)
    user_help = "the user (ACCOUNT: is optional with --read or --write); for revoke-key and secret: an access key ID"
    parser.add_argument("user", metavar="ACCOUNT:USER", nargs="?", help=user_help)
    parser.add_argument("--key", help="add, passwd: the key (default: prompt for one or generate one)")
    parser.add_argument(
        "--group", action="append", dest="groups", help="add, groups: a group (.admin); may be repeated"
    )
    parser.add_argument(
        "--no-groups", action="store_const", const=[], dest="groups", help="add, groups: no group at all"
    )
    user_rights.add_arguments(parser)
    parser.add_argument("--name", help="add-key: a label for the access key")
    parser.add_argument("--expires", metavar="WHEN", help="add-key: 90d, 12h, 2027-01-31 (default: never)")
    parser.add_argument("--drop-old", action="store_true", help="rotate-tokens: invalidate all existing tokens")
    parser.add_argument(
        "--secrets", action="store_true", help="print new keys and secrets even if the output is not a terminal"
    )
    parser.add_argument(
        "--json", action="store_true", help="list, list-keys: print a JSON list; add, add-key: print a JSON object"
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.drop_old and arguments.action != "rotate-tokens":
        raise CommandError("--drop-old applies only to user rotate-tokens", code=USAGE)
    with console_of(arguments, terminal) as console:
        if console is not None:
            return _run(arguments, terminal, RemoteUsers(console))
        users = LocalUsers(existing_directory(arguments), current_author(terminal.environ), terminal.report_problem)
        return _run(arguments, terminal, users)


def _run(arguments: argparse.Namespace, terminal: Terminal, users: LocalUsers | RemoteUsers) -> int:
    groups = user_rights.requested_groups(arguments)
    try:
        if arguments.user and ":" not in arguments.user and arguments.action not in ("revoke-key", "secret"):
            arguments.user = _full_name(arguments, users)
        if arguments.action in access_keys.ACTIONS:
            return access_keys.run(arguments, terminal, users)
        if arguments.action == "rotate-tokens":
            return _rotate_tokens(users, terminal, drop_old=arguments.drop_old)
        if arguments.action == "list":
            user_list.show(users, terminal, as_json=arguments.json)
            return OK
        if not arguments.user:
            raise CommandError(f"objstore user {arguments.action} needs ACCOUNT:USER", code=USAGE)
        account, name = parse_name(arguments.user)
        if arguments.action == "key":
            key = users.key(account, name)
            terminal.note(key=key)
            terminal.say(key)
            return OK
        if arguments.action == "add":
            user = NewUser(account, name, arguments.key or new_key(), (ADMIN,) if groups is None else groups)
            return report_missed_nodes(_add(user, users, arguments, terminal), terminal)
        if arguments.action == "groups":
            if groups is None:
                raise CommandError("objstore user groups needs --read, --write, --group or --no-groups", code=USAGE)
            return report_missed_nodes(users.change_groups(account, name, groups), terminal)
        return report_missed_nodes(_change(arguments, terminal, users, account, name), terminal)
    except (UserError, LockTimeout) as error:
        raise CommandError(str(error), code=FAILED) from None


def _full_name(arguments: argparse.Namespace, users: AnyUsers) -> str:
    """Completes a name that has no account, or returns it unchanged. Raises UserError if it is ambiguous.

    A new user joins the account of the first user, whose buckets the other commands manage by default. That requires
    --read or --write, so that a short name never creates an administrator of existing data.
    """
    name: str = arguments.user
    known = users.all()
    if arguments.action == "add":
        if not (known and (arguments.read or arguments.write)):
            raise UserError(f"{name!r}: expected ACCOUNT:USER, or a name together with --read or --write")
        return f"{known[0].account}:{name}"
    found = [user.identity for user in known if user.name == name]
    if len(found) > 1:
        raise UserError(f"{name!r} names several users; use one of {', '.join(found)}")
    return found[0] if found else name


def _add(user: NewUser, users: AnyUsers, arguments: argparse.Namespace, terminal: Terminal) -> list[str]:
    """Adds a user with all rights in one step, reports them, and returns messages about the nodes that missed it."""
    granted, known = granted_buckets(user.groups), users.all()
    require_visible_output(arguments, terminal, users, is_given=bool(arguments.key) and not granted)
    if granted and all(each.account != user.account for each in known):
        raise UserError(
            f"there is no account {user.account}, and --read and --write apply to the buckets of the user's own "
            f"account; use one of {', '.join(dict.fromkeys(each.account for each in known))}"
        )
    warnings = user_rights.warnings_for(user, known, users.directory, terminal) if isinstance(users, LocalUsers) else []
    missed = users.add(user)
    rights = printable(f"added {user}: {user_rights.describe_rights(user.account, user.groups)}")
    # Without the newer options, standard output has only the key, which scripts may read.
    print(rights, file=terminal.stdout if granted and not arguments.json else terminal.stderr, flush=True)
    for warning in warnings:
        terminal.report_problem(printable(warning))
    pair, also_missed = _first_access_key(user, users) if granted else (None, [])
    if arguments.json:
        terminal.say(json.dumps(_new_user_to_json(user, pair, has_secrets=arguments.secrets), indent=2))
    elif pair is not None:
        is_shown = terminal.shows_secrets or arguments.secrets
        hint = (
            f"not shown in a pipe; run: {shlex.join(['objstore', 'user', 'secret', '--cluster', users.where, pair.id])}"
        )
        terminal.say(f"access key  {pair.id}\nsecret key  {pair.secret if is_shown else hint}")
    elif arguments.key is None:
        _show_key(user, users, arguments, terminal)
    return list(dict.fromkeys([*missed, *also_missed]))


def _first_access_key(user: NewUser, users: AnyUsers) -> tuple[KeyPair, list[str]]:
    """Returns a new user's default key pair, or a new one if the user has none."""
    own = [pair for pair in users.access_keys() if pair.identity == str(user)]
    return (replace(own[0], secret=users.secret(own[0].id)), []) if own else users.add_access_key(str(user), None, "")


def _new_user_to_json(user: NewUser, pair: KeyPair | None, *, has_secrets: bool) -> dict[str, object]:
    granted = granted_buckets(user.groups)
    found: dict[str, object] = {
        "account": user.account,
        "user": user.name,
        "groups": list(user.groups),
        "read": [bucket for bucket, kind in granted.items() if kind == READ],
        "write": [bucket for bucket, kind in granted.items() if kind == WRITE],
    }
    if pair is not None:
        found |= {"access_key": pair.id} | ({"secret_key": pair.secret} if has_secrets else {})
    return found | ({"key": user.key} if has_secrets else {})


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

    require_visible_output(arguments, terminal, users, is_given=bool(arguments.key))
    # Check that the user exists before prompting for a key.
    users.find(account, name)
    user = NewUser(account, name, _new_key(arguments, terminal))
    missed = users.change_key(account, name, user.key)
    if arguments.key is None and not terminal.shows_secrets:
        _show_key(user, users, arguments, terminal)
    return missed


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
        terminal.say(f"{user}: a key was generated; show it with: objstore user key --cluster {users.where} {user}")
