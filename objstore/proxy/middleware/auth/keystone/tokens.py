"""The request and response documents of Keystone's v3 token API. This module does no I/O.

Source: docs.openstack.org/api-ref/identity/v3 "Authentication and token management".
"""

import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from objstore.core.names import has_control_characters
from objstore.proxy.authz.identity import Identity

_NAME_CHARACTERS = 255
_ROLES_AT_MOST = 1000


class InvalidTokenDocument(ValueError):
    """A document is not a valid description of a token. The message never quotes the document."""


@dataclass(frozen=True, slots=True)
class KeystoneCredentials:
    """A service user and the scope of its token: a project, or else a domain, a trust or the whole system.

    The user and the project are each identified by an id, or by a name and a domain.
    """

    password: str = field(repr=False)
    user_id: str = ""
    username: str = ""
    user_domain_id: str = ""
    user_domain_name: str = ""
    project_id: str = ""
    project_name: str = ""
    project_domain_id: str = ""
    project_domain_name: str = ""
    domain_id: str = ""
    domain_name: str = ""
    trust_id: str = ""
    is_for_system: bool = False

    def request(self) -> bytes:
        """Returns the body of POST /v3/auth/tokens."""
        user = _named(self.user_id, self.username, self.user_domain_id, self.user_domain_name)
        identity = {"methods": ["password"], "password": {"user": {**user, "password": self.password}}}
        auth: dict[str, Any] = {"identity": identity}
        scope = self._scope()
        if scope:
            auth["scope"] = scope
        return json.dumps({"auth": auth}).encode()

    def _scope(self) -> dict[str, Any]:
        project = _named(self.project_id, self.project_name, self.project_domain_id, self.project_domain_name)
        if project:
            return {"project": project}
        if self.domain_id or self.domain_name:
            return {"domain": {"id": self.domain_id} if self.domain_id else {"name": self.domain_name}}
        if self.trust_id:
            return {"OS-TRUST:trust": {"id": self.trust_id}}
        return {"system": {"all": True}} if self.is_for_system else {}


def _named(id_: str, name: str, domain_id: str, domain_name: str) -> dict[str, Any]:
    if id_:
        return {"id": id_}
    if not name:
        return {}
    return {"name": name, "domain": {"id": domain_id} if domain_id else {"name": domain_name}}


def identity_of(body: bytes) -> Identity:
    """Returns the identity in the response to GET /v3/auth/tokens. Raises InvalidTokenDocument."""
    try:
        token = json.loads(body)["token"]
        user = token["user"]
        if token.get("application_credential", {}).get("access_rules") is not None:
            # The request did not offer to enforce access rules, so Keystone should have rejected this token.
            raise InvalidTokenDocument("the token has access rules, which are not supported")
        project, domain = token.get("project") or {}, token.get("domain") or {}
        return Identity(
            user_id=_text(user, "id"),
            user_name=_text(user, "name"),
            user_domain_id=_text(user["domain"], "id"),
            user_domain_name=_text(user["domain"], "name"),
            roles=_roles(token.get("roles") or []),
            expires=seconds_of(token["expires_at"]),
            project_id=_text(project, "id") if project else "",
            project_name=_text(project, "name") if project else "",
            project_domain_id=_text(project["domain"], "id") if project else "",
            project_domain_name=_text(project["domain"], "name") if project else "",
            domain_id=_text(domain, "id") if domain else "",
            domain_name=_text(domain, "name") if domain else "",
            is_system=(token.get("system") or {}).get("all") is True,
        )
    except InvalidTokenDocument:
        raise
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise InvalidTokenDocument("the document does not describe a token") from None


def expiry_of(body: bytes) -> float:
    """Returns the expiry (Unix seconds) in the response to POST /v3/auth/tokens. Raises InvalidTokenDocument."""
    try:
        return seconds_of(json.loads(body)["token"]["expires_at"])
    except ValueError, KeyError, TypeError, RecursionError:
        raise InvalidTokenDocument("the document does not describe a token") from None


def is_keystone_error(body: bytes) -> bool:
    """Returns whether the body of a 404 is a Keystone error.

    A 404 from another server, reached through a wrong auth_url, does not mean that the token is invalid.
    """
    try:
        return isinstance(json.loads(body)["error"]["code"], int)
    except ValueError, KeyError, TypeError, RecursionError:
        return False


def seconds_of(stamp: str) -> float:
    """Converts a time such as '2026-11-07T02:58:43.578887Z' to Unix seconds. Raises ValueError or TypeError."""
    moment = datetime.datetime.fromisoformat(stamp)
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=datetime.UTC)
    return moment.timestamp()


def _roles(roles: Any) -> tuple[str, ...]:
    if not isinstance(roles, list) or len(roles) > _ROLES_AT_MOST:
        raise InvalidTokenDocument("the list of roles is invalid or too long")
    return tuple(sorted(_text(role, "name") for role in roles))


def _text(fields: Mapping[str, Any], name: str) -> str:
    value = fields[name]
    if not isinstance(value, str) or not value or len(value) > _NAME_CHARACTERS or has_control_characters(value):
        raise InvalidTokenDocument(f"{name} is not a valid name")
    return value
