"""Reads and writes IAM directories, each of which is a JSON document in a register (proxy/server/register.py).

/.iam/<NUL>directories/<NUL><account's name in ARNs>
"""

from dataclasses import dataclass

from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.service import DirectoryChangeRefused, IdentitiesUnavailable
from objstore.proxy.server.register import VALUE_BYTES_MAX, RegisterUnavailable, SealedRegisters

MARK = "objstore-iam"
"""The system metadata of a storage account that has a directory."""
DIRECTORY_BYTES_MAX = VALUE_BYTES_MAX
"""Every worker parses the whole document after each change, and serves no request meanwhile."""


@dataclass(frozen=True, slots=True)
class StoredDirectory:
    """A directory and the ETag of its object. They are None and '' if the account has no directory."""

    directory: IamDirectory | None = None
    etag: str = ""


class DirectoryStore:
    """Every method raises IdentitiesUnavailable.

    app: The proxy application, without filters.
    system_prefix: The prefix of the accounts that are created automatically.
    """

    def __init__(self, app: WSGIApp, key: bytes, system_prefix: str) -> None:
        self._registers = SealedRegisters(app, [key], f"{system_prefix}iam", "directories", "IAM")

    def owners(self) -> list[str]:
        """Returns the names of the accounts that have a directory."""
        try:
            return self._registers.names()
        except RegisterUnavailable as error:
            raise IdentitiesUnavailable(f"cannot list the IAM directories: {error}") from None

    def read(self, owner: str, known: StoredDirectory | None = None) -> StoredDirectory:
        """Returns the current directory. That is `known` itself if it has not changed."""
        try:
            found = self._registers.read(owner, None if known is None else known.etag)
            if found is None or not found.etag:
                return known if found is None and known is not None else StoredDirectory()
            directory = IamDirectory.parse(found.data)
        except (DomainError, ValueError, TypeError) as error:
            raise _unavailable("read", owner, str(error)) from None
        if directory.owner != owner:
            raise _unavailable("read", owner, f"it belongs to {directory.owner!r}")
        return StoredDirectory(directory, found.etag)

    def write(self, directory: IamDirectory, etag: str) -> bool:
        """Stores a directory if its object still has this ETag, and returns whether it certainly did.

        Raises DirectoryChangeRefused if the directory is too large.
        """
        data = directory.dump()
        if len(data) > DIRECTORY_BYTES_MAX:
            raise DirectoryChangeRefused(
                f"The account's identities and policies would exceed {DIRECTORY_BYTES_MAX >> 20} MiB. Delete some.",
                is_too_large=True,
            )
        try:
            return self._registers.write(directory.owner, data, etag)
        except RegisterUnavailable as error:
            raise _unavailable("write", directory.owner, str(error)) from None

    def prepare(self, account: str, owner: str) -> None:
        """Creates the container, and marks a storage account as having a directory.

        Raises DirectoryChangeRefused if the account does not exist.
        """
        try:
            self._registers.create_container()
        except RegisterUnavailable as error:
            raise _unavailable("create", owner, str(error)) from None
        response = self._registers.send("POST", f"/v1/{account}", {f"x-account-sysmeta-{MARK}": "true"}, b"")
        response.discard()
        if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            raise DirectoryChangeRefused(f"The storage account {account} does not exist. Create it first.")
        if not response.is_success:
            raise _unavailable("create", owner, f"status {response.status}")


def _unavailable(verb: str, owner: str, why: str) -> IdentitiesUnavailable:
    return IdentitiesUnavailable(f"cannot {verb} the IAM directory of the account {owner!r}: {why}")
