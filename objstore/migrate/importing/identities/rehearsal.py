"""The admin API of the destination in a dry run, which checks each write and sends none.

As in s3/rehearsal.py, a write is executed in this process by the route that a proxy would run.
"""

import json
import secrets
import time
from collections.abc import Callable, Mapping
from typing import Any, cast
from urllib.parse import urlencode

from objstore.client.s3 import S3Client, S3Refused
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.migrate.importing.identities.entries import ROOT, StoreIdentities
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.iam.aws_policies import AWS_POLICY_ARN
from objstore.proxy.authz.iam.directory import (
    AWS_MANAGED,
    POLICY,
    IamAccessKey,
    IamDirectory,
    IamIdentity,
    IamPolicyVersion,
    IamServiceAccount,
    ManagedPolicy,
)
from objstore.proxy.authz.iam.service import AccessKeyTaken, DirectoryChangeRefused, IdentityService
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.s3.iam.caller import IamCaller
from objstore.proxy.s3.minio_admin.call import AdminCall
from objstore.proxy.s3.minio_admin.endpoint import refusal_of
from objstore.proxy.s3.minio_admin.messages import AdminFields
from objstore.proxy.s3.minio_admin.routes import ROUTES
from objstore.proxy.s3.protocol.query import Query
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.server.identities.store import DIRECTORY_BYTES_MAX


class RehearsedAdmin(MinioAdmin):
    """Reads go to the cluster, except for those of a quota that has been rehearsed."""

    def __init__(self, s3: S3Client) -> None:
        super().__init__(s3)
        self._quotas: dict[str, int] = {}
        self._directory: IamDirectory | None = None
        self._known: set[str] = set()

    def begin(self, identities: StoreIdentities) -> None:
        """Sets the identities on which the following writes act."""
        account = self.s3.account.name
        self._directory = _directory_of(
            identities, IamDirectory(account, owner_of(account)), self.s3.credentials.key_id
        )
        self._known = self._directory.chosen_ids()

    def quota(self, bucket: str) -> int:
        if bucket in self._quotas or self.s3.account.head(f"/{bucket}") is None:
            return self._quotas.get(bucket, 0)
        return super().quota(bucket)

    def set_quota(self, bucket: str, size_bytes: int) -> None:
        self._quotas[bucket] = size_bytes

    def write(self, method: str, route: str, query: Mapping[str, str], content: object = None) -> None:
        directory, user = self._directory, self.s3.credentials.key_id
        assert directory is not None
        key = AccessKey(user, "", directory.account, directory.owner, user, lambda _: None)
        caller = IamCaller({}, key.account, key.owner, user, is_administrator=True, principal=None)
        body, found = json.dumps(content, separators=(",", ":")).encode(), ROUTES[method, route]
        # The routes for identities use no other pipeline, and no other methods of the service.
        unused: Any = None
        call = _PlainCall(
            unused, {}, S3Settings.from_pairs({})[0], cast(IdentityService, self), key, caller, found.action,
            Query.parse(urlencode(query)), body, int(time.time()), lambda: key, is_authorized=True,
        )  # fmt: skip
        try:
            found.run(call)
        except DomainError as error:
            refused = refusal_of({"REQUEST_METHOD": method, "PATH_INFO": f"/{route}"}, error)
            raise S3Refused(f"{refused.message} ({refused.code})", refused.status, refused.code) from None

    def has(self, kind: str, name: str) -> bool:
        assert self._directory is not None
        return any(each.name == name for each in self._directory.identities(kind).values())

    # The methods of IdentityService

    def directory(self, owner: str, *, fresh: bool = False) -> IamDirectory | None:
        return self._directory

    def change[T](self, account: str, owner: str, apply: Callable[[IamDirectory], T]) -> T:
        assert self._directory is not None
        directory = IamDirectory.parse(self._directory.dump())
        result = apply(directory)
        if len(directory.dump()) > DIRECTORY_BYTES_MAX:
            why = f"The account's identities and policies would exceed {DIRECTORY_BYTES_MAX >> 20} MiB. Delete some."
            raise DirectoryChangeRefused(why, is_too_large=True)
        for key_id in directory.chosen_ids() - self._known:
            if self.is_external(key_id):
                raise AccessKeyTaken(key_id)
            self._known.add(key_id)
        self._directory = directory
        return result

    def is_external(self, user: str) -> bool:
        """Returns whether the cluster knows an access key. The name of a configured user is one."""
        return self.accepts(user, secrets.token_hex(16)) is not None

    def external_name(self, user: str) -> str | None:
        return None

    def generation(self, user: str) -> int:
        return 0


class _PlainCall(AdminCall):
    """A call whose bodies are not encrypted."""

    def encrypted_fields(self) -> AdminFields:
        return AdminFields(self.body)

    def encrypted(self, value: object) -> Response:
        return Response(HTTPStatus.OK)


def _directory_of(identities: StoreIdentities, directory: IamDirectory, caller: str) -> IamDirectory:
    """Fills an empty directory with everything that the routes look at."""
    arns = {}
    for name, policy in identities.policies.items():
        arns[name] = AWS_POLICY_ARN + name
        if arns[name] not in AWS_MANAGED:
            versions = {"v1": IamPolicyVersion(json.dumps(policy.document), 0)}
            own = directory.policies[name.lower()] = ManagedPolicy(name=name, id=name, created_s=0, versions=versions)
            arns[name] = directory.arn_of(POLICY, own)
    for table, entries in ((directory.groups, identities.groups), (directory.users, identities.users)):
        for name, entry in entries.items():
            attached = [arns[each] for each in entry.policies if each in arns]
            table[name.lower()] = IamIdentity(name=name, id=name, created_s=0, attached=attached)
    for name, user in identities.users.items():
        directory.users[name.lower()].groups = [each.lower() for each in user.groups]
        directory.users[name.lower()].keys[name] = IamAccessKey("", 0)
    for name, account in identities.service_accounts.items():
        if account.parent == ROOT:
            directory.users.setdefault(ROOT, IamIdentity(name=ROOT, id=ROOT, created_s=0, stands_for=caller))
        directory.users[account.parent.lower()].keys[name] = IamAccessKey("", 0, service=IamServiceAccount())
    for user_entry in directory.users.values():
        user_entry.name = directory.iam_name(user_entry.name)
    directory.users = {each.name.lower(): each for each in directory.users.values()}
    return directory
