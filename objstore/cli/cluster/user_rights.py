"""The rights of a user in `objstore user`: the options that grant them, their description, and checks of a new user."""

import argparse
import itertools
import shlex
from collections.abc import Iterator, Sequence
from contextlib import closing

from objstore.admin.supervisor import SupervisorRequestFailed, request_supervisor
from objstore.admin.users.user_file import NewUser
from objstore.cli import login
from objstore.cli.objects.remote import bucket_name
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.errors import ClientError
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.authz.bucket_grants import PREFIXES, READ, WRITE, grant_group, granted_buckets
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN, RESELLER_READER
from objstore.proxy.middleware.auth.tempauth.users import ADMIN, User

BUCKETS_MAX = 100
"""A token carries all of its user's groups, and must fit into a header."""
_CHECKED_MAX = 200
"""The number of buckets in which `user add` looks for existing grants. Each costs a request."""
_MEANINGS = {
    RESELLER_ADMIN: "administrator of the cluster, with full access to all accounts",
    ADMIN: "administrator of the account {account}, with full access to all of its buckets",
    RESELLER_READER: "may read all accounts",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    for option, text in (("--read", "list and download"), ("--write", "list, download, upload and delete")):
        parser.add_argument(
            option,
            action="extend",
            type=_buckets,
            default=[],
            metavar="BUCKET",
            help=f"add, groups: let the user {text} the objects of this bucket; may be repeated",
        )


def _buckets(text: str) -> list[str]:
    names = [bucket_name(name) for name in text.split(",")]
    if any("*" in name for name in names):
        raise argparse.ArgumentTypeError(f"{text!r}: wildcards are not supported; name each bucket")
    return names


def requested_groups(arguments: argparse.Namespace) -> tuple[str, ...] | None:
    """Returns the groups that the options ask for, or None if there is no such option. Raises CommandError."""
    grants = dict.fromkeys(arguments.read, READ) | dict.fromkeys(arguments.write, WRITE)
    if not grants:
        return None if arguments.groups is None else tuple(arguments.groups)
    if arguments.action not in ("add", "groups"):
        raise CommandError("--read and --write apply only to user add and user groups", code=USAGE)
    if len(grants) > BUCKETS_MAX:
        raise CommandError(f"{len(grants)} buckets were named; the limit for one user is {BUCKETS_MAX}", code=USAGE)
    for group in arguments.groups or ():
        if group in _MEANINGS:
            raise CommandError(f"--group {group} grants more than --read and --write; use one of them", code=USAGE)
    return (*(arguments.groups or ()), *(grant_group(kind, bucket) for bucket, kind in grants.items()))


def describe_rights(account: str, groups: Sequence[str]) -> str:
    """Returns what the groups allow a user of the account to do."""
    parts = [text.format(account=account) for group, text in _MEANINGS.items() if group in groups]
    granted = granted_buckets(groups)
    for kind, verbs in ((READ, "read"), (WRITE, "read and write")):
        if names := [name for name in granted if granted[name] == kind]:
            parts.append(f"may {verbs} the bucket{'s' if len(names) > 1 else ''} {', '.join(names)}")
    if others := [group for group in groups if group not in _MEANINGS and not group.startswith(PREFIXES)]:
        parts.append(f"member of {', '.join(others)}")
    if ADMIN not in groups and RESELLER_ADMIN not in groups:
        parts.append(f"{'other ' if granted or RESELLER_READER in groups else ''}access only through ACLs and policies")
    return "; ".join(parts)


def warnings_for(user: NewUser, known: Sequence[User], directory: ClusterDirectory, terminal: Terminal) -> list[str]:
    """Returns warnings about granted buckets that do not exist, and about ACLs and policies that already apply.

    Call this before the user is added, when the proxy judges the name alone. Only a running cluster can be checked,
    and only the user's own account.
    """
    owner = next((each for each in known if each.account == user.account and each.is_admin), None)
    if owner is None or ADMIN in user.groups or RESELLER_ADMIN in user.groups:
        return []
    parser = argparse.ArgumentParser()
    login.add_arguments(parser)
    try:
        request_supervisor(directory, {"do": "status"})
        account = login.account_of(
            parser.parse_args([f"--cluster={directory.root}", f"--user={owner.identity}"]), terminal
        )
        with closing(account.session):
            return [*_missing_buckets(user, account), *_existing_grants(user, account)]
    except SupervisorRequestFailed:
        return []
    except (ClientError, CommandError) as error:
        return [f"the buckets of the account {user.account} could not be checked: {error}"]


def _missing_buckets(user: NewUser, account: Account) -> Iterator[str]:
    for bucket in granted_buckets(user.groups):
        if account.head(f"/{bucket}") is None:
            command = f"objstore bucket create {shlex.quote(bucket)}"
            yield f"the account {user.account} has no bucket {bucket} yet; create it with: {command}"


def _existing_grants(user: NewUser, account: Account) -> Iterator[str]:
    """Yields a warning for each bucket that gives the name more than it gives to anonymous clients."""

    def allowed(bucket: str, identity: str) -> list[str]:
        return [each["right"] for each in account.access(bucket, "", identity)["rights"] if each["is_allowed"]]

    names = [row.name for row in itertools.islice(account.containers(), _CHECKED_MAX + 1)]
    for bucket in names[:_CHECKED_MAX]:
        rights = allowed(bucket, str(user))
        if rights and rights != allowed(bucket, ""):
            command = shlex.join(["objstore", "access", bucket, str(user)])
            yield f"an existing ACL or policy of {bucket} also lets {user} {', '.join(rights)}; see: {command}"
    if len(names) > _CHECKED_MAX:
        yield f"only the first {_CHECKED_MAX} buckets were checked for ACLs and policies that name {user}"
