"""Finds the entries of an IAM directory by MinIO's names, in which case matters. Functions raise AdminRefused."""

from collections.abc import Mapping

from objstore.http.status import HTTPStatus
from objstore.proxy.authz.iam.directory import USER, IamDirectory, IamEntry, IamIdentity
from objstore.proxy.s3.iam.call import ENTRIES_MAX, IDENTITY_NAME, LONG_NAME, check_limit
from objstore.proxy.s3.minio_admin.messages import AdminRefused, invalid


def users_of(directory: IamDirectory) -> dict[str, IamIdentity]:
    """Returns the users by name, except for those that hold the service accounts of the account's owners."""
    # A user with a suffix comes last, and so hides the entry that has the policies of the built-in user.
    users = sorted(directory.users.values(), key=lambda user: user.name)
    return {directory.minio_name(user): user for user in users if not user.stands_for}


def user_named(directory: IamDirectory, name: str) -> IamIdentity:
    for key in (directory.iam_name(name).lower(), name.lower()):
        user = directory.users.get(key)
        if user is not None and directory.minio_name(user) == name and not user.stands_for:
            return user
    raise missing("User", name)


def group_named(directory: IamDirectory, name: str) -> IamIdentity:
    group = directory.groups.get(name.lower())
    if group is None or group.name != name:
        raise missing("Group", name)
    return group


def members_of(directory: IamDirectory, group: IamIdentity) -> list[str]:
    return sorted(directory.minio_name(user) for user in directory.users.values() if group.name.lower() in user.groups)


def policy_names(identity: IamIdentity) -> list[str]:
    return sorted(arn.rpartition("/")[2] for arn in identity.attached)


def missing(kind: str, name: str) -> AdminRefused:
    """kind: User, Group or Policy."""
    why = f"The specified {kind.lower()} does not exist: {name[:128]!r}."
    return AdminRefused(f"XMinioAdminNoSuch{kind}", why, HTTPStatus.NOT_FOUND)


def check_new(kind: str, table: Mapping[str, IamEntry], name: str) -> None:
    """Checks that a table can take an entry with this name. Also raises QueryRefused."""
    pattern, most = (IDENTITY_NAME, 64) if kind == USER else (LONG_NAME, 128)
    if pattern.fullmatch(name) is None or "," in name:  # MinIO's lists of names are separated by commas.
        raise invalid(f"A {kind}'s name must have 1 to {most} letters, digits or the characters _+=.@-")
    if name.lower() in table:
        raise invalid(f"The {kind} {table[name.lower()].name} already exists. Names are unique without regard to case.")
    check_limit(table, ENTRIES_MAX[kind], f"entries of the kind {kind} in an account")
