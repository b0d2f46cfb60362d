"""The author of a replication rule, as it is stored with the rule (doc/formats/bucket-replication.md).

The record says who stored the rule, and from where. The daemon turns it back into a request of that user, so that the
user's present rights decide about each version. Symlinks and dynamic manifests store the same record.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields
from functools import lru_cache, partial
from typing import Any, Protocol

from objstore.core.info import ContainerInfo
from objstore.core.names import wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import TLS_VERSION, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.access_keys import CombinedAccessKeys, CredentialSession
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL, ExternalUser, IamPrincipal, user_in
from objstore.proxy.authz.iam.service import IDENTITIES
from objstore.proxy.authz.identity import IDENTITY, Identity
from objstore.proxy.authz.key_tokens import groups_of
from objstore.proxy.authz.namesakes import generation_in, generation_name
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.authz.reasons import CONTAINER_LIST, NO_RULE

_CONNECTION = ("REMOTE_ADDR", "wsgi.url_scheme", TLS_VERSION, keys.REGION, "HTTP_USER_AGENT", "HTTP_REFERER")
"""The entries of the environ from which policies take condition values."""
_CONTENT_SHA256 = "HTTP_X_AMZ_CONTENT_SHA256"
_TEXT_MAX = 256


class _ListsUsers(Protocol):
    """The IdentityService of a pipeline, which knows the users of that pipeline's auth filters."""

    external_users: CombinedAccessKeys


@dataclass(frozen=True, slots=True)
class RuleAuthor:
    """The user who has stored a rule.

    groups: The REMOTE_USER of the request, or "" for an anonymous client.
    is_named: An auth filter can look the user up by name.
    iam_id: The name with the ID of an IAM user or a role, or "".
    key_id, key_has_policy: The IAM access key that has signed, and whether it had a policy of its own.
    external, identity: The fields of the ExternalUser and of the Keystone Identity, or None.
    session: The start and the condition values of temporary credentials, or None.
    connection, signature: What conditions can ask about the request.
    granted_by, is_owner: The reason for which the auth filter itself allowed reading the bucket, or None, and whether
        it did so to an owner. They stand in for a filter that the daemon cannot ask, such as Keystone's.
    lent: The groups that a service token has added, which a lookup by name would lose.
    """

    groups: str = ""
    is_named: bool = False
    iam_id: str = ""
    key_id: str = ""
    key_has_policy: bool = False
    external: Sequence[Any] | None = None
    identity: Mapping[str, Any] | None = None
    session: Sequence[Any] | None = None
    connection: Mapping[str, str] = field(default_factory=dict)
    signature: Sequence[Any] | None = None
    granted_by: Sequence[Any] | None = None
    is_owner: bool = False
    lent: Sequence[str] = ()

    @classmethod
    def of_request(cls, caller: Environ, account: str, bucket: str, info: ContainerInfo) -> RuleAuthor:
        """Describes a request that the auth filters have identified. Raises UserDirectoryUnavailable."""
        probe = child_environ(caller, "GET", wsgi_of(f"/v1/{account}/{bucket}/*"), source="export")
        probe[keys.ACL] = info.read_acl
        is_granted = probe[keys.AUTHORIZE](Request(probe)) is None
        kind, entries = probe.get(keys.ACCESS_REASON, NO_RULE)
        principal: IamPrincipal | None = caller.get(PRINCIPAL)
        session: CredentialSession | None = caller.get(keys.SESSION)
        identity: Identity | None = caller.get(IDENTITY)
        s3: S3Request | None = caller.get(keys.S3_REQUEST)
        groups = caller.get(keys.REMOTE_USER) or ""
        filters: _ListsUsers = caller[IDENTITIES]
        is_plain = principal is None and identity is None and bool(groups)
        identify = filters.external_users.named(user_in(groups)) if is_plain else None
        own: Environ = {keys.REMOTE_USER: groups}
        if identify is not None and "HTTP_X_SERVICE_TOKEN" in caller:
            identify(own)
        return cls(
            groups,
            identify is not None,
            principal.names[-1] if principal else "",
            principal.key_id if principal else "",
            principal is not None and principal.key_policy is not None,
            caller.get(EXTERNAL_USER),
            asdict(identity) if identity else None,
            (session.began_s, dict(session.values)) if session else None,
            {key: caller[key][:_TEXT_MAX] for key in _CONNECTION if key in caller},
            s3 and (s3.signature, s3.is_url, s3.headers.get(_CONTENT_SHA256, "")[:_TEXT_MAX]),
            (kind, sorted(entries)) if is_granted else None,
            is_granted and bool(probe.get(keys.OWNER)),
            sorted(set(groups.split(",")) - set(own[keys.REMOTE_USER].split(","))),
        )

    @property
    def name(self) -> str:
        return user_in(self.groups) or "an anonymous client"

    def is_same_user(self, other: RuleAuthor) -> bool:
        """Returns whether the same policies confine both."""
        own, others = (
            (
                each.iam_id or generation_name(each.name, each._generation_in(each.groups)),
                each.key_has_policy and each.key_id,
                each.session and each.session[1] or None,
            )
            for each in (self, other)
        )
        return json.dumps(own, sort_keys=True) == json.dumps(others, sort_keys=True)

    def dump(self) -> str:
        return json.dumps({name: value for name, value in asdict(self).items() if value}, separators=(",", ":"))

    def request(self, services: Environ, auth: Environ) -> Environ | None:
        """Returns an identified request of the author, or None if the author no longer exists.

        services: An environ with the proxy's services.
        auth: The same from a pipeline with this node's auth filters, if it has any.
        Raises UserDirectoryUnavailable.
        """
        caller = {key: value for key, value in services.items() if key not in _CONNECTION} | dict(self.connection)
        caller |= {keys.REMOTE_USER: self.groups, keys.AUTHORIZE: self._authorize_as_recorded}
        if self.signature is not None:
            version, is_url, content = self.signature
            headers = {_CONTENT_SHA256: content} if content else {}
            caller[keys.S3_REQUEST] = S3Request("s3:GetObject", (), None, None, {}, headers, version, is_url, {})
        if self.session is not None:
            caller[keys.SESSION] = CredentialSession(self.session[0], self.session[0], values=self.session[1])
        if self.identity is not None:
            caller[IDENTITY] = Identity(**self.identity)
        if self.external is not None:
            account, owner, name, groups = self.external
            caller[EXTERNAL_USER] = ExternalUser(account, owner, name, tuple(groups))
        filters: _ListsUsers = auth[IDENTITIES]
        if self.is_named and filters.external_users:
            if (identify := filters.external_users.named(self.name)) is None:
                return None
            identify(caller)
            if self._generation_in(caller[keys.REMOTE_USER]) != self._generation_in(self.groups):
                return None
            caller[keys.REMOTE_USER] = ",".join([caller[keys.REMOTE_USER], *self.lent])
        elif self.iam_id:
            # The cached directory may be older than the author.
            read = partial(services[IDENTITIES].directory, self.iam_id.partition(":")[0])
            if (principal := self._principal(read()) or self._principal(read(fresh=True))) is None:
                return None
            caller |= {PRINCIPAL: principal, keys.REMOTE_USER: groups_of(principal)}
            caller[keys.AUTHORIZE] = auth.get(keys.AUTHORIZE, self._authorize_as_recorded)
        return caller

    def _generation_in(self, groups: str) -> int:
        return generation_in(groups.split(","), self.name)

    def _principal(self, directory: IamDirectory | None) -> IamPrincipal | None:
        """A rule outlasts the rotation of a key, unless the key's own policy has confined the author."""
        if directory is None:
            return None
        for role in directory.roles.values():
            if directory.id_name(role) == self.iam_id:
                return directory.role_principal(role)
        for user in directory.users.values():
            if directory.id_name(user) == self.iam_id and not user.is_disabled:
                if self.key_id in user.keys and user.keys[self.key_id].is_active:
                    return directory.key_principal(user, self.key_id)
                return None if self.key_has_policy else directory.user_principal(user)
        return None

    def _authorize_as_recorded(self, request: Request) -> Response | None:
        """Repeats the auth filter's decision, unless it came from an entry that the read list has lost."""
        kind, entries = self.granted_by or (CONTAINER_LIST, ())
        listed = (request.environ.get(keys.ACL) or "").lower().split(",")
        request.environ[keys.OWNER] = self.is_owner
        is_granted = kind != CONTAINER_LIST or any(each.lower() in listed for each in entries)
        return None if is_granted else page(HTTPStatus.FORBIDDEN)


@lru_cache(maxsize=256)
def stored_author(text: str) -> RuleAuthor:
    """Parses the result of RuleAuthor.dump(), and ignores the fields of later releases."""
    known = {each.name for each in fields(RuleAuthor)}
    return RuleAuthor(**{name: value for name, value in json.loads(text).items() if name in known})
