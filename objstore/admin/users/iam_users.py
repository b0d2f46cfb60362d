"""The IAM users of all accounts, which include those of `mc admin` and of an import."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from objstore.admin.internal_proxy import internal_proxy
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.s3.minio_admin.entries import policy_names
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.process import shutdown


class IamUser(NamedTuple):
    """An IAM user, without its secrets.

    account: The name of its account in ARNs.
    minio_name: Its name in `mc admin`, which lacks the suffix that tells it from a built-in user.
    policies: The names of its own policies, both attached and inline.
    access_keys: The IDs of its keys and of its service accounts.
    stands_for: The owner whose service accounts it holds, or "".
    """

    account: str
    user: str
    minio_name: str
    groups: Sequence[str]
    policies: Sequence[str]
    access_keys: Sequence[str]
    is_disabled: bool
    stands_for: str


def read_iam_users(directory: ClusterDirectory) -> list[IamUser]:
    """Reads the users from the running cluster. Raises IdentitiesUnavailable, ConfigError or RingFileError."""

    def read() -> list[IamUser]:
        with shutdown.collecting() as hooks:
            identities = internal_proxy(load_cluster(directory.etc)).access_keys
        try:
            found = filter(None, map(identities.directory, identities.owners()))
            return [user for each in found for user in _users_of(each)]
        finally:
            shutdown.run(hooks)

    return green.in_hub(read)


def _users_of(directory: IamDirectory) -> Iterator[IamUser]:
    for _, user in sorted(directory.users.items()):
        groups = sorted(directory.groups[key].name for key in user.groups)
        policies = [*policy_names(user), *sorted(user.inline)]
        names = directory.owner, user.name, directory.minio_name(user)
        yield IamUser(*names, groups, policies, list(user.keys), user.is_disabled, user.stands_for)
