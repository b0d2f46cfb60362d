"""Finds out whom a name of the form ACCOUNT:NAME means, in the proxy's configuration and in the account's IAM."""

from functools import partial
from typing import NamedTuple

from objstore.admin.internal_proxy import internal_proxy
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.service import KEYSTONE_ID, IdentitiesUnavailable
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import shutdown


class UserLookup(NamedTuple):
    """The meaning of a name.

    is_user: Whether a user or a role has the name, in any case of its letters.
    key_holder: Otherwise, the user who has an access key with NAME as its ID, or "".
    may_be_elsewhere: Whether a source that was not read, such as LDAP or Keystone, could have such a user.
    is_iam_unread: Whether the account's IAM directory is such a source, as in a stopped cluster.
    """

    is_user: bool
    key_holder: str = ""
    may_be_elsewhere: bool = False
    is_iam_unread: bool = False


def look_up_user(directory: ClusterDirectory, user: str) -> UserLookup:
    """Raises ConfigError, DomainError or OSError."""
    account, _, name = user.partition(":")
    keys = AccessKeyFile.open(directory, Fs())
    identities = {*keys.user_names(), *(pair.identity for pair in keys.pairs())}
    if any(each.startswith(f"{account}:") and each.lower() == user.lower() for each in identities):
        return UserLookup(True)
    holder = next((pair.identity for pair in keys.pairs() if pair.id == name), "")
    try:
        iam = read_iam_directory(directory, account)
    except IdentitiesUnavailable:
        return UserLookup(False, holder, may_be_elsewhere=True, is_iam_unread=True)
    if iam is not None:
        _, is_role, role = user.lower().partition(":role/")
        if role in iam.roles if is_role else name.lower() in iam.users:
            return UserLookup(True)
        if not holder and (found := iam.holder(name)):
            holder = found.stands_for or f"{account}:{found.name}"
    return UserLookup(False, holder, keys.has_ldap or KEYSTONE_ID.fullmatch(account) is not None)


def read_iam_directory(directory: ClusterDirectory, account: str) -> IamDirectory | None:
    """Reads an account's directory from the running cluster. Raises IdentitiesUnavailable, ConfigError or OSError."""
    return green.in_hub(partial(_iam_directory, directory, account))


def _iam_directory(directory: ClusterDirectory, account: str) -> IamDirectory | None:
    with shutdown.collecting() as hooks:
        proxy = internal_proxy(load_cluster(directory.etc))
    try:
        return proxy.access_keys.directory(account)
    finally:
        shutdown.run(hooks)
