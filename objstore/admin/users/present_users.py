"""Finds out which user has each name now, so that reports and limits can tell that user from removed namesakes."""

from collections.abc import Collection, Iterable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from objstore.admin.internal_proxy import internal_proxy
from objstore.admin.section_file import SectionFile
from objstore.admin.users.user_file import TEMPAUTH, UserFile
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.service import IdentitiesUnavailable
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import lock, shutdown

_NO_ID = "-"
"""Equals the ID of no user."""


class PresentUser(NamedTuple):
    """id: The ID in the counted_name() of the user who has a name. Without a known user, it is empty if the name may
    be one of LDAP or Keystone, and otherwise matches no one.
    """

    id: str
    exists: bool = True


def present_users(directory: ClusterDirectory, names: Iterable[str]) -> dict[str, PresentUser]:
    """Omits the names whose IAM directory cannot be read. Raises ConfigError, DomainError or OSError."""
    section = SectionFile.of_filter(directory.proxy_conf, TEMPAUTH, Fs())
    file = None if section is None else UserFile(section)
    configured = {user.identity: PresentUser(str(user.generation or "")) for user in (file.users() if file else ())}
    # Limits have their names in lower case.
    configured = {name.lower(): user for name, user in configured.items()} | configured
    wanted = {name: configured.get(name) or configured.get(name.lower()) for name in names if ":" in name}
    found = {name: user for name, user in wanted.items() if user is not None}
    others = wanted.keys() - found.keys()
    accounts = {name.partition(":")[0] for name in others}
    iam = green.in_hub(partial(_directories, directory, accounts)) if accounts and lock.is_held(directory.run) else {}
    for name in others:
        if (account := name.partition(":")[0]) in iam:
            found[name] = _in_iam(iam[account], name, was_configured=bool(file and file.generation(name)))
    return found


def _in_iam(iam: IamDirectory, name: str, *, was_configured: bool) -> PresentUser:
    own = name.partition(":")[2].lower()
    _, is_role, role = name.lower().partition(":role/")
    found = iam.roles.get(role) if is_role else iam.users.get(own)
    if found is not None and (is_role or found.is_standalone):
        return PresentUser(found.id if found.is_bound else "")
    is_retired = was_configured or own in map(str.lower, iam.retired)
    return PresentUser(_NO_ID if is_retired else "", exists=False)


def _directories(directory: ClusterDirectory, accounts: Collection[str]) -> dict[str, IamDirectory]:
    with shutdown.collecting() as hooks:
        identities = internal_proxy(load_cluster(directory.etc)).access_keys
    found = {}
    try:
        with suppress(IdentitiesUnavailable):
            owners = set(identities.owners())
            for account in accounts:
                stored = identities.directory(account) if account in owners else None
                found[account] = stored or IamDirectory(account, account)
        return found
    finally:
        shutdown.run(hooks)
