"""objstore share add|list|revoke: manages other users' read and write access to a container through its ACLs.

Large objects keep their segments in a separate container, whose ACLs are changed together with the named container's.
It is never made public, because it also holds the segments of deleted objects.
Source: Swift API guide, "Access Control Lists".
"""

import argparse
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import place, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation
from objstore.core.account_names import short_account
from objstore.core.bucket_naming import HEADER as NAMING_HEADER
from objstore.core.bucket_naming import Naming
from objstore.core.segment_names import segments_container
from objstore.core.unchanged import IF_ACLS, digest_of
from objstore.http.status import HTTPStatus
from objstore.proxy.authz.swift_acl import LISTINGS, REFERRER

EXAMPLE = """\
example:
  objstore share add photos --to family:bob            let one user read the bucket
  objstore share add photos --to family --write        let all users of the account family read and write
  objstore share add photos --public                   let anyone read without logging in
  objstore share list photos
  objstore share revoke photos --to family:bob         or --public, or --all

Exit codes: 0 success; 1 failure.
"""
_READ, _WRITE = "X-Container-Read", "X-Container-Write"
_PUBLIC = (f"{REFERRER}*", LISTINGS)
_TRIES = 3


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("add", "list", "revoke"))
    parser.add_argument("place", type=place, metavar="s3://BUCKET")
    parser.add_argument(
        "--to", action="append", default=[], metavar="ACCOUNT[:USER]", help="the account or user (may be repeated)"
    )
    parser.add_argument("--public", action="store_true", help="anonymous read and list access")
    parser.add_argument(
        "--write", action="store_true", help="add: also grant write and delete access; revoke: revoke only that access"
    )
    parser.add_argument("--all", action="store_true", help="revoke: revoke all grants")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    if not where.container or where.name:
        raise CommandError(
            f"{where}: only buckets can be shared; for a single object, use: objstore temp-url", code=USAGE
        )
    wrong = [name for name in arguments.to if not name or "," in name or name.startswith(".") or name != name.strip()]
    if wrong:
        raise CommandError(f"{wrong[0]!r}: expected ACCOUNT or ACCOUNT:USER", code=USAGE)
    if arguments.action == "list":
        return with_account(arguments, terminal, lambda account: _list(account, where, arguments.json, terminal))
    if not (arguments.to or arguments.public or (arguments.all and arguments.action == "revoke")):
        raise CommandError(f"share {arguments.action} needs --to ACCOUNT[:USER] or --public", code=USAGE)
    if arguments.public and arguments.write and arguments.action == "add":
        raise CommandError("this command does not grant public write access", code=USAGE)
    return with_account(arguments, terminal, lambda account: _change(account, arguments, terminal))


@dataclass(frozen=True, slots=True)
class ContainerAclEntries:
    """The entries of a container's read and write ACLs, in order."""

    read: tuple[str, ...]
    write: tuple[str, ...]

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> ContainerAclEntries:
        return cls(_entries(headers, _READ), _entries(headers, _WRITE))

    def headers(self) -> dict[str, str]:
        return {_READ: ",".join(self.read), _WRITE: ",".join(self.write)}


def _entries(headers: Mapping[str, str], name: str) -> tuple[str, ...]:
    return tuple(entry for entry in headers.get(name.lower(), "").split(",") if entry)


def _list(account: Account, where: RemoteLocation, as_json: bool, terminal: Terminal) -> int:
    rights = ContainerAclEntries.of(_headers(account, where.container))
    if as_json:
        facts = {"container": where.container, "read": list(rights.read), "write": list(rights.write)}
        terminal.say(json.dumps({**facts, "public": _PUBLIC[0] in rights.read}))
        return OK
    for what, entries in (("read", rights.read), ("write", rights.write)):
        for entry in entries:
            terminal.say(printable(f"{what:5}  {_shown(entry)}"))
    if not rights.read and not rights.write:
        terminal.say("not shared")
    return OK


def _shown(entry: str) -> str:
    if entry == _PUBLIC[0]:
        return f"{entry}  (public)"
    return f"{entry}  (public listing)" if entry == LISTINGS else entry


def _change(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    container = arguments.place.container
    is_add = arguments.action == "add"
    if is_add and arguments.public:
        _warn(container, arguments, terminal)
    change = _added if is_add else _revoked
    naming = _apply(account, container, lambda rights: change(rights, arguments), always_posts=is_add)
    segments = segments_container(container)
    if account.head(f"/{segments}") is not None:
        of_segments = argparse.Namespace(**vars(arguments) | {"public": arguments.public and not is_add})
        _apply(account, segments, lambda rights: change(rights, of_segments))
    if is_add:
        for name in arguments.to:
            command = f"objstore ls --account {short_account(account.name)} {arguments.place}"
            terminal.say(printable(f"{name} can read it with: {command}"))
        if arguments.public:
            terminal.say(f"{account.session.storage_url}/{container}")
        for known in Naming:
            if known.value == naming and known.problem(container):
                terminal.report_problem(printable(f"shared through the Swift API only. {known.problem(container)}"))
    return OK


def _warn(container: str, arguments: argparse.Namespace, terminal: Terminal) -> None:
    terminal.report_problem(
        f"anyone who can reach the cluster will be able to read and list {printable(container)}, without logging in"
    )
    if arguments.yes:
        return
    if not terminal.is_interactive:
        raise CommandError("cannot prompt without a terminal; add --yes to confirm", code=USAGE)
    if not terminal.confirm("continue?"):
        raise CommandError("nothing was changed", code=FAILED)


def _added(rights: ContainerAclEntries, arguments: argparse.Namespace) -> ContainerAclEntries:
    public = _PUBLIC if arguments.public else ()
    read = dict.fromkeys([*rights.read, *arguments.to, *public])
    write = dict.fromkeys([*rights.write, *(arguments.to if arguments.write else ())])
    return ContainerAclEntries(tuple(read), tuple(write))


def _revoked(rights: ContainerAclEntries, arguments: argparse.Namespace) -> ContainerAclEntries:
    if arguments.all:
        return ContainerAclEntries(rights.read if arguments.write else (), ())
    gone = {*arguments.to, *(_PUBLIC if arguments.public else ())}
    read = rights.read if arguments.write else tuple(entry for entry in rights.read if entry not in gone)
    return ContainerAclEntries(read, tuple(entry for entry in rights.write if entry not in gone))


def _apply(
    account: Account,
    container: str,
    change: Callable[[ContainerAclEntries], ContainerAclEntries],
    *,
    always_posts: bool = False,
) -> str:
    """Changes the ACLs and reads them back, because another client may be changing them too.

    always_posts: Also send unchanged ACLs, which makes the server claim the S3 bucket name if it has not done so yet.
    Returns what the server reported about that name, or "".
    """
    naming = ""
    for attempt in range(_TRIES):
        found = _headers(account, container)
        before = ContainerAclEntries.of(found)
        wanted = change(before)
        if wanted == before and not (always_posts and attempt == 0):
            return naming
        headers = wanted.headers() | {header: digest_of(found.get(name)) for name, header in IF_ACLS.items()}
        stale = (HTTPStatus.PRECONDITION_FAILED,)
        naming = account.session.request("POST", f"/{container}", headers=headers, also=stale).headers.get(
            NAMING_HEADER, ""
        )
    if change(ContainerAclEntries.of(_headers(account, container))) != ContainerAclEntries.of(
        _headers(account, container)
    ):
        raise CommandError(f"{container}: another client is changing its ACLs; try again", code=FAILED)
    return naming


def _headers(account: Account, container: str) -> Mapping[str, str]:
    headers = account.head(f"/{container}")
    if headers is None:
        raise CommandError(f"{printable(container)}: no such bucket", code=FAILED)
    return headers
