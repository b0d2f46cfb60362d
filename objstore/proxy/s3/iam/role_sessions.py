"""Decides who may assume a role, by its trust policy, and issues its temporary credentials.

A session is sealed with the role's own secret, so it ends when the role is deleted. Its permissions are those that the
role has at the time of each request. Every function raises QueryRefused and UserDirectoryUnavailable.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from objstore.http.wsgi.environ import Environ
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.condition_values import ConditionValues
from objstore.proxy.authz.iam.directory import PROVIDER, ROLE, IamDirectory, IamIdentity
from objstore.proxy.authz.iam.service import IDENTITIES, IdentityService
from objstore.proxy.authz.policy.condition_keys import SESSION_CLAIMS
from objstore.proxy.authz.policy.document import AccessPolicy, PolicyRequest
from objstore.proxy.s3.auth import sessions
from objstore.proxy.s3.iam.caller import ActionValues, IamCaller
from objstore.proxy.s3.iam.openid import WebIdentity, provider_name
from objstore.proxy.s3.iam.query import QueryRefused, invalid

_ROLE_ARN = re.compile(r"arn:aws:iam::([\w+=.@-]{0,63}):role(/(?:[\w+=.@-]+/)*)([\w+=.@-]+)")
_NUMBERED_ARN = re.compile(r"arn:aws:iam::([0-9]{12}):role/")
_CLAIM_CHARACTERS_MAX = 255


@dataclass(frozen=True, slots=True)
class SessionRequest:
    """What a client asks of a session.

    policy: '' or a valid session policy.
    ends_with_trust: Whether the session ends when the role's trust policy, or a provider that it names, changes.
    """

    name: str
    policy: str
    now_s: int
    lifetime_s: int
    ends_with_trust: bool


@dataclass(frozen=True, slots=True)
class StoredRole:
    identities: IdentityService
    directory: IamDirectory
    role: IamIdentity

    @property
    def arn(self) -> str:
        return self.directory.arn_of(ROLE, self.role)

    @property
    def trust(self) -> AccessPolicy:
        return self.directory.trust_policy(self.role)


def find_role(environ: Environ, arn: str, own_account: str = "") -> StoredRole | None:
    """Returns the role with this ARN, or None. own_account: The account that an ARN without one means."""
    identities: IdentityService | None = environ.get(IDENTITIES)
    parts = _ROLE_ARN.fullmatch(arn) if len(arn) <= 2048 else None
    if identities is None or parts is None or not (parts[1] or own_account):
        return None
    directory = identities.directory(parts[1] or own_account, fresh=True)
    role = None if directory is None else directory.roles.get(parts[3].lower())
    if directory is None or role is None or role.path != parts[2]:
        return None
    return StoredRole(identities, directory, role)


def is_placeholder(environ: Environ, arn: str, own_account: str) -> bool:
    """Returns whether a RoleArn only satisfies an SDK, as arn:xxx:xxx:xxx:xxxx does for MinIO, which ignores it.

    A misspelled ARN of a role must not yield the user's own, wider permissions. A placeholder is therefore outside
    AWS's partition or has the number of an account that is unknown here, and does not end in a role's name.
    """
    identities: IdentityService | None = environ.get(IDENTITIES)
    numbered = _NUMBERED_ARN.match(arn)
    if identities is None or not arn.startswith("arn:") or (numbered is None and arn.lower().startswith("arn:aws")):
        return False
    if numbered is not None and (numbered[1] == own_account or identities.directory(numbered[1]) is not None):
        return False
    own = identities.directory(own_account, fresh=True)
    return own is None or re.split("[:/]", arn)[-1].lower() not in own.roles


def assume_with_key(
    environ: Environ, key: AccessKey, found: StoredRole, asked: SessionRequest, external_id: str
) -> tuple[AccessKey, sessions.TemporaryKey]:
    """Returns the role's key and a session, which also ends when the signer's access key is revoked."""
    caller = IamCaller.of_key(environ, key)
    values = {"sts:rolesessionname": (asked.name,), "sts:externalid": (external_id,) if external_id else ()}
    values |= {f"aws:resourcetag/{name.lower()}": (value,) for name, value in found.role.tags.items()}
    request = caller.request("sts:AssumeRole", found.arn, values, found.directory.owner)
    own, trust = caller.verdict(request), found.trust
    # In the role's own account, a trust policy that names the caller needs no identity policy beside it.
    is_named = key.account == found.directory.account and bool(trust.verdict(replace(request, delegating=key.owner)))
    if caller.principal is not None and not caller.principal.is_within_boundaries(request):
        own = False
    if own is False or not trust.verdict(request) or not (own or is_named or caller.is_administrator):
        raise not_assumable(caller.arn, found.arn)
    return _issue(found, asked, {}, (key.id, sessions.fingerprint(key)))


def assume_with_web_identity(
    environ: Environ, identity: WebIdentity, arn: str, asked: SessionRequest
) -> tuple[AccessKey, sessions.TemporaryKey, str]:
    """Returns the role's key, a session, and the client ID for which the token was accepted."""
    name, found = provider_name(identity.issuer), find_role(environ, arn)
    if found is None:
        raise not_assumable("This web identity", arn)
    provider = found.directory.providers.get(name.lower())
    if provider is None or provider.name != name:  # Issuers whose paths differ only in case are different issuers.
        raise QueryRefused("InvalidIdentityToken", f"The role's account has no OpenID Connect provider {name}.")
    audience = next((each for each in identity.clients if each in provider.client_ids), None)
    if audience is None:
        claim = "authorized party (azp)" if "azp" in identity.claims else "audience"
        raise QueryRefused("InvalidIdentityToken", f"The token's {claim} is not among the client IDs of {name}.")
    provider_arn = found.directory.arn_of(PROVIDER, provider)
    claims = _claim_values(name, {**identity.claims, "aud": audience, "oaud": list(identity.audiences)})
    values = {**claims, "sts:rolesessionname": (asked.name,), "aws:federatedprovider": (provider_arn,)}
    action, common = "sts:AssumeRoleWithWebIdentity", ConditionValues(environ, (), found.directory.owner, {}, dict)
    request = PolicyRequest(frozenset({provider_arn}), action, arn, lambda key: values.get(key) or common(action, key))
    # {"AWS": "*"} means every signer. Only a statement that names the provider admits its users.
    statements = tuple(each for each in found.trust.statements if not each.allows or provider_arn in each.principals)
    if not AccessPolicy(statements).verdict(request):
        raise not_assumable("This web identity", arn)
    kept = {key: claims[key] for claim in SESSION_CLAIMS if (key := f"{name.lower()}:{claim}") in claims}
    if any(sum(map(len, each)) > _CLAIM_CHARACTERS_MAX for each in kept.values()):
        why = f"The claims {', '.join(SESSION_CLAIMS)} can have at most {_CLAIM_CHARACTERS_MAX} characters each."
        raise QueryRefused("InvalidIdentityToken", why)
    return *_issue(found, asked, {**kept, "aws:federatedprovider": (provider_arn,)}, None), audience


def not_assumable(who: str, arn: str) -> QueryRefused:
    """Returns the same error for a role that does not exist and for one that does not trust the caller."""
    why = "The role must exist, its trust policy must allow the caller, and no identity policy may forbid it."
    return QueryRefused("AccessDenied", f"{who} cannot assume the role {arn[:256]}. {why}")


def _claim_values(provider: str, claims: Mapping[str, Any]) -> dict[str, tuple[str, ...]]:
    """Returns the claims as condition values. Empty ones and an unverified address are left out."""
    values = {}
    # Keys ignore case. Lower-case claims come last, so that a custom claim `Sub` cannot stand in for `sub`.
    for claim, value in sorted(claims.items(), key=lambda pair: pair[0] == pair[0].lower()):
        items = [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, str | int)]
        texts = (str(each).lower() if isinstance(each, bool) else str(each) for each in items)
        values[f"{provider}:{claim}".lower()] = tuple(filter(None, texts))
    if claims.get("email_verified") in (False, "false"):
        values.pop(f"{provider}:email".lower(), None)
    return values


def _issue(
    found: StoredRole, asked: SessionRequest, values: ActionValues, parent: tuple[str, str] | None
) -> tuple[AccessKey, sessions.TemporaryKey]:
    role = found.role
    if asked.lifetime_s > role.session_s_max:
        raise invalid(f"DurationSeconds exceeds the role's MaxSessionDuration of {role.session_s_max}.")
    key = found.identities.find(role.id)
    if key is None:
        raise not_assumable("The caller", found.arn)
    values = {**values, "aws:userid": (f"{role.id}:{asked.name}",)}
    until_s = asked.now_s + asked.lifetime_s
    trust = found.directory.trust_digest(role) if asked.ends_with_trust else ""
    return key, sessions.issue(
        key, asked.now_s, until_s, asked.name, asked.policy, values=values, parent=parent, trust_digest=trust
    )
