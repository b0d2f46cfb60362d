"""The tempauth filter, which issues tokens to the users in the ini file and authorizes their requests.

GET <auth_prefix>v1.0 with X-Auth-User and X-Auth-Key returns a token. For every other request, the filter stores the
user's groups in REMOTE_USER and installs TempauthAccess.authorize as the AUTHORIZE service, which the proxy calls once
it knows the applicable ACL.

The user that a token names is looked up in the current configuration. Removing the user or changing their key
invalidates the token immediately, and groups are never read from the token.

The id and the secret of an access key can take the place of the user and the key. Such a token becomes invalid when the
access key is revoked, changed or expires. Unless the key is the cluster owner's, proxy/authz/key_tokens.py limits the
token. The access keys of IAM users work in the same way, but the proxy's IdentityService holds them.
"""

import hmac
import logging
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache, lru_cache
from typing import Any
from urllib.parse import unquote

from objstore.core.activity.redaction import abbreviated
from objstore.core.errors import BadRequest, InvalidName
from objstore.core.names import quoted, text_of
from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import (
    AUTHORIZE,
    AUTHORIZE_OVERRIDE,
    BEGAN_S,
    CACHE,
    OWNER,
    REMOTE_USER,
    RESELLER,
    SCRIPTS,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.hooks import Authorize, CorsService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import HTML, Response, page
from objstore.proxy.authz import key_tokens, swift_acl
from objstore.proxy.authz.access_keys import AccessKey, AccessKeys, Identify, UserDirectoryUnavailable
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, ExternalUser
from objstore.proxy.authz.iam.service import IDENTITIES, IdentityService
from objstore.proxy.authz.link_keys import personal_key
from objstore.proxy.authz.namesakes import counted_generation, generation_name, granted_groups, split_generation
from objstore.proxy.middleware.auth.denial import claim, error_page, refusal, revoke_override, unauthorized
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN, RESELLER_READER, TempauthAccess
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, KeyPairs, cluster_key, session_key
from objstore.proxy.middleware.auth.tempauth.removal_marks import RemovalMarks
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.throttle import LoginThrottle
from objstore.proxy.middleware.auth.tempauth.tokens import (
    NAMED,
    TokenClaims,
    TokenKeys,
    access_key_binding,
    bound_access_key,
    claims_of,
)
from objstore.proxy.middleware.auth.tempauth.users import ADMIN, LiveSection, SectionSource, User, UserStore
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.settings import reads
from objstore.runtime.config.site import SiteFile

_ACCESS_CONTROL = "HTTP_X_ACCOUNT_ACCESS_CONTROL"
_REMOVE_ACCESS_CONTROL = "HTTP_X_REMOVE_ACCOUNT_ACCESS_CONTROL"
_CORE_HEADER = "x-account-sysmeta-core-access-control"
_CORE_KEY = "HTTP_X_ACCOUNT_SYSMETA_CORE_ACCESS_CONTROL"
_USER_HEADER = "x-objstore-user"
_TOKEN_HEADERS = ("x-auth-token", "x-auth-token-expires", "x-storage-token", "x-storage-url", _USER_HEADER)
_CACHED_TOKENS = 4096
_ACCESS_KEYS_CACHED = 1024
_RETRY_AFTER_S = 5
_OF_IAM = ".iam"
"""The account and the user in the token of an IAM access key."""


@dataclass(frozen=True, slots=True)
class _Member:
    """A user of the current configuration, with the group list that each request needs already computed."""

    user: User
    groups: str


class Tempauth:
    def __init__(
        self,
        app: WSGIApp,
        settings: TempauthSettings,
        *,
        default_key: Callable[[], bytes],
        source: SectionSource | None = None,
        logger: logging.Logger | None = None,
        now: Callable[[], float] = time.time,
        throttle: LoginThrottle | None = None,
        users: UserStore | None = None,
        site: SiteFile | None = None,
    ) -> None:
        """Creates the filter.

        default_key: Returns a cluster-wide key. Access keys are derived from it, and it encrypts tokens if no other key
        is configured.
        source: The section to reload when the file changes.
        users: An external user store, or None to use the users in the settings.
        site: The pairing with a second site, whose default access keys are accepted too.
        """
        self._users = users
        self._site = None if site is None else site.current
        self._app = app
        self._now = now
        self._logger = logger or logging.getLogger("objstore.tempauth")
        self._default_key = cache(default_key)
        self._throttle = throttle or LoginThrottle()
        self._auth_prefix = "/" + settings.auth_prefix.strip("/") + "/" if settings.auth_prefix.strip("/") else "/"
        self._token_cache: dict[str, TokenClaims] = {}
        self._access_key_cache: dict[str, tuple[tuple[_Member, str, bool], AccessKey]] = {}
        self._members: dict[str, _Member] = {}
        self._marks = None if source is None else RemovalMarks(source.path)
        self._configure(settings)
        self._live = LiveSection(source, self._reconfigure, now=now, logger=self._logger)

    def _configure(self, settings: TempauthSettings) -> None:
        """Applies the settings, either completely or not at all. Raises ConfigError."""
        keys = TokenKeys(settings.sealing_keys() or [self._default_key()], settings.token_life)
        prefixes = settings.reseller_prefix
        self._settings = settings
        self._keys = keys
        self._prefixes = prefixes
        self._by_length = sorted(prefixes, key=len, reverse=True)
        self._access = TempauthAccess({prefix: settings.required_group(prefix) for prefix in prefixes})
        self._generations = settings.generations()
        users = self._after_removals(settings.users())
        self._members = {identity: _Member(user, user.granted(prefixes)) for identity, user in users.items()}
        self._holders_by_group: dict[str, list[str]] = {}
        for identity, member in self._members.items():
            for group in granted_groups(member.groups):
                self._holders_by_group.setdefault(group, []).append(generation_name(identity, member.user.generation))
        self._pairs = KeyPairs(settings.access_keys(), users.values(), self._default_key, self._site)
        self._token_cache.clear()
        self._access_key_cache.clear()

    def _after_removals(self, users: dict[str, User]) -> dict[str, User]:
        """Marks the users whom an edit of the file has removed, and gives their namesakes the next generation."""
        if self._marks is None:
            return users
        try:
            for identity, member in self._members.items():
                if identity not in users and self._generations.get(identity, 0) == member.user.generation:
                    self._marks.add(member.user)
            successors = self._marks.successors(users.values())
        except OSError as error:
            self._logger.warning("cannot record the removal of users: %s", error)
            return users
        return users | {user.identity: user.of_generation(user.generation + 1) for user in successors}

    def _reconfigure(self, pairs: Mapping[str, str]) -> None:
        """Applies new options of the section, either completely or not at all. Raises ConfigError."""
        kind = type(self._settings)
        known = kind.keys()
        own = {
            key: value
            for key, value in pairs.items()
            if key in known or key.startswith(kind.WILDCARDS) or key.endswith("_require_group")
        }
        settings, problems = kind.from_pairs(own)
        if problems:
            raise ConfigError(with_location(problems, "tempauth", ""))
        self._configure(settings)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ.get(AUTHORIZE_OVERRIDE) and not self._settings.allow_overrides:
            revoke_override(environ)
        if environ.get(AUTHORIZE_OVERRIDE):
            # Only this request is pre-authorized. The subrequests that filters send for it are not (CVE-2026-71191).
            claim(environ, self._access.authorize)
            return self._app(environ, start_response)
        self._live.refresh()
        try:
            return self._call(environ, start_response)
        except UserDirectoryUnavailable as error:
            self._logger.error("cannot look up users: %s", error)
            unavailable = error_page(
                environ, HTTPStatus.SERVICE_UNAVAILABLE, "The user directory is unavailable. Try again later."
            )
            unavailable.headers["retry-after"] = str(_RETRY_AFTER_S)
            return self._with_cors(environ, unavailable)(environ, start_response)

    def _call(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Handles a request. UserDirectoryUnavailable can only be raised before the application is called."""
        if environ["PATH_INFO"].startswith(self._auth_prefix):
            self._live.refresh(at_once=True)
            return self._log_in(environ)(environ, start_response)
        token = environ.get("HTTP_X_AUTH_TOKEN", environ.get("HTTP_X_STORAGE_TOKEN"))
        if token and self._is_ours(token):
            # Another process may have issued the token from a newer file.
            if not self._identify_by_token(environ, token) and not (
                self._live.refresh(at_once=True) and self._identify_by_token(environ, token)
            ):
                return refusal(environ)(environ, start_response)
            if key_tokens.is_limited(environ):
                start_response = _without_secrets(start_response)
        claim(environ, self._access.authorize)
        if _ACCESS_CONTROL in environ or _REMOVE_ACCESS_CONTROL in environ:
            try:
                self._convert_account_acl(environ)
            except BadRequest as error:
                text = {"content-type": "text/plain; charset=UTF-8"}
                return Response(HTTPStatus.BAD_REQUEST, text, error.reason.encode())(environ, start_response)
        return self._app(environ, self._with_account_acl(environ, start_response))

    # Authentication

    @property
    def access_keys(self) -> AccessKeys:
        """The users of this filter, for filters that verify signatures (proxy/authz/access_keys.py)."""
        return self

    @property
    def authorize(self) -> Authorize:
        return self._access.authorize

    def find(self, key_id: str) -> AccessKey | None:
        """Returns the valid access key with this id, or None. Raises UserDirectoryUnavailable."""
        found = self.find_loaded(key_id)
        return self.find_loaded(key_id) if found is None and self._live.refresh(at_once=True) else found

    def find_loaded(self, key_id: str) -> AccessKey | None:
        """Works like find(), but may miss a key that was added to the file in the last second."""
        self._live.refresh()
        pair = self._pairs.find(key_id)
        if pair is not None:
            member = self._member(pair.identity) if pair.is_valid(self._now()) else None
            secret = pair.secret
        else:
            # As in Swift's S3 API, account:user and the user's key form a key pair. Directory users have no such pair,
            # because a directory does not reveal passwords.
            member = self._members.get(key_id)
            secret = member.user.key if member is not None else ""
        if member is None:
            return None
        is_permanent = pair is None or pair.until_s is None
        known = self._access_key_cache.get(key_id)
        if known is None or known[0] != (member, secret, is_permanent):
            if len(self._access_key_cache) >= _ACCESS_KEYS_CACHED:
                self._access_key_cache.clear()
            known = (member, secret, is_permanent), self._access_key(key_id, member, secret, is_permanent)
            self._access_key_cache[key_id] = known
        return known[1]

    def _access_key(self, key_id: str, member: _Member, secret: str, is_permanent: bool) -> AccessKey:
        user = member.user
        account = self._prefixes[0] + user.account
        return AccessKey(
            key_id,
            secret,
            account,
            user.account,
            user.identity,
            lambda environ: self._identify(environ, member.groups),
            lambda: session_key(self._default_key(), generation_name(key_id, user.generation), secret),
            has_account=self.has_account,
            is_administrator=(user.is_admin or RESELLER_ADMIN in user.groups) and is_permanent,
            counts_as=counted_generation(user.identity, user.generation),
        )

    def has_account(self, name: str) -> bool:
        """Returns whether an account may exist. A directory cannot list its accounts, so it matches any name."""
        return self._users is not None or any(name in each.groups.split(",") for each in self._members.values())

    def named(self, user: str) -> Identify | None:
        """Returns a function that identifies a request as this user's, or None for an unknown user. Raises
        UserDirectoryUnavailable."""
        self._live.refresh()
        member = self._member(user)
        return None if member is None else lambda environ: self._identify(environ, member.groups)

    def generation(self, user: str) -> int:
        """Returns the generation of the user with this account:user name, or else that of the next one."""
        self._live.refresh(at_once=True)
        member = self._members.get(user)
        return self._generations.get(user, 0) if member is None else member.user.generation

    def _is_ours(self, token: str) -> bool:
        return token.startswith(self._prefixes)

    def _identify_by_token(self, environ: Environ, token: str) -> bool:
        """Identifies the request, and returns whether the token is valid."""
        groups = self._groups(environ, token)
        if groups is None:
            return self._identify_iam_user(environ, token)
        self._identify(environ, groups)
        return True

    def _identify_iam_user(self, environ: Environ, token: str) -> bool:
        """Identifies the request by the token of an IAM access key, and returns whether that token is valid."""
        claims = self._token_cache.get(token)  # _groups() has left the token there unless it is invalid.
        if claims is None or claims.identity != _OF_IAM:
            return False
        key = _iam_key(environ, bound_access_key(claims.binding) or "")
        if key is None or not hmac.compare_digest(claims.binding, access_key_binding(key.id, key.secret)):
            return False
        key.identify(environ)
        notes_of(environ).access_key = key.id
        return True

    def _identify(self, environ: Environ, groups: str) -> None:
        environ[EXTERNAL_USER] = _external_user(groups, self._prefixes[0])
        service = environ.get("HTTP_X_SERVICE_TOKEN")
        if service and self._is_ours(service):
            granted = self._groups(environ, service)
            if granted is not None:
                groups = ",".join([groups, *self._service_groups(environ, granted)])
        environ[REMOTE_USER] = groups
        environ[AUTHORIZE] = self._access.authorize
        if RESELLER_ADMIN in groups and RESELLER_ADMIN in groups.split(","):
            environ[RESELLER] = True

    def _service_groups(self, environ: Environ, granted: str) -> list[str]:
        """Returns the groups that a service token adds to a request. Raises UserDirectoryUnavailable.

        Only the identity policies of the request's own user are evaluated. A service user who has policies therefore
        lends no rights, which would escape them, but only the groups that accounts require.
        """
        identities: IdentityService | None = environ.get(IDENTITIES)
        user, groups = _external_user(granted, self._prefixes[0]), granted.split(",")
        if identities is None or user is None or identities.principal(environ, user) is None:
            return groups
        return [group for group in map(self._settings.required_group, self._prefixes) if group in groups]

    def _groups(self, environ: Environ, token: str) -> str | None:
        """Returns the current groups of a token's user, or None if the token is invalid or expired."""
        claims = self._token_cache.get(token)
        now = environ.get(BEGAN_S) or self._now()
        if claims is None:
            claims = self._claims(environ, token, now)
        if claims is None or now >= claims.expires:
            self._token_cache.pop(token, None)
            return None
        member = self._member(claims.identity) if claims.identity != _OF_IAM else None
        if member is None:
            return None
        if not claims.binding or hmac.compare_digest(claims.binding, member.user.binding):
            return member.groups
        pair = self._valid_access_key(claims, now)
        if pair is None:
            return None
        notes_of(environ).access_key = pair.id
        return member.groups if pair.is_owners else self._limited_groups(member.user)

    def _limited_groups(self, user: User) -> str:
        """Returns the groups of a limited token. A reseller administrator keeps only the user's own account."""
        groups = (ADMIN if group == RESELLER_ADMIN else group for group in user.groups if group != RESELLER_READER)
        return replace(user, groups=(*groups, key_tokens.LIMITED)).granted(self._prefixes)

    def _valid_access_key(self, claims: TokenClaims, now: float) -> KeyPair | None:
        """Returns the access key for which the token was issued, if it is still valid and has the same secret."""
        key_id = bound_access_key(claims.binding)
        pair = None if key_id is None else self._pairs.find(key_id)
        if pair is None or not pair.is_valid(now) or pair.identity != claims.identity:
            return None
        return pair if hmac.compare_digest(claims.binding, access_key_binding(pair.id, pair.secret)) else None

    def _member(self, identity: str, *, fresh: bool = False) -> _Member | None:
        """Returns the user with this account:user identity, or None. Raises UserDirectoryUnavailable."""
        if self._users is None:
            return self._members.get(identity)
        user = self._users.find(identity, fresh=fresh)
        return None if user is None else _Member(user, user.granted(self._prefixes))

    def _claims(self, environ: Environ, token: str, now: float) -> TokenClaims | None:
        for prefix in self._by_length:
            if not token.startswith(prefix):
                continue
            bare = token[len(prefix) :]
            claims = self._keys.read(bare, now)
            if claims is not None:
                if not claims.binding and not self._settings.accept_unbound_tokens:
                    return None
                self._remember(token, claims)
                return claims
            if bare.startswith(NAMED):
                return _cached_claims(environ, prefix, token)
        return None

    def _remember(self, token: str, claims: TokenClaims) -> None:
        if len(self._token_cache) >= _CACHED_TOKENS:
            # Evict the oldest quarter. Dicts preserve insertion order.
            for old in list(self._token_cache)[: _CACHED_TOKENS // 4]:
                del self._token_cache[old]
        self._token_cache[token] = claims

    # The holders of keys for links (proxy/authz/link_keys.py)

    def link_holder(self, holder: str) -> Identify | None:
        self._live.refresh()
        user, generation = split_generation(holder) or (holder, 0)
        member = self._member(user)
        if member is None or member.user.generation != generation:
            return None
        # The request that has set or read the key had a service token if the account requires one. A link has none.
        groups = ",".join([member.groups, *filter(None, map(self._settings.required_group, self._prefixes))])
        return lambda environ: self._identify(environ, groups)

    def personal_keys(self, holder: str, key: bytes) -> list[bytes]:
        if (split_generation(holder) or (holder, 0))[0] not in self._members:
            return []
        foreign = () if self._site is None else self._site().foreign_keys("users")
        return [personal_key(secret, holder, key) for secret in (self._default_key(), *foreign)]

    def possible_owners(self, account: str, administrators: Collection[str]) -> set[str]:
        self._live.refresh()
        groups = (account, RESELLER_ADMIN, *administrators)
        return {holder for group in groups for holder in self._holders_by_group.get(group, ())}

    # Account ACLs

    def _convert_account_acl(self, environ: Environ) -> None:
        """Converts the client's account ACL header to the system metadata that stores it. Raises BadRequest."""
        text = environ.pop(_ACCESS_CONTROL, None)
        is_removed = environ.pop(_REMOVE_ACCESS_CONTROL, None) is not None
        path = client_path_of(environ)
        if path is None or path.container is not None or environ["REQUEST_METHOD"] not in ("PUT", "POST"):
            return
        environ[_CORE_KEY] = "" if is_removed or text is None else swift_acl.clean_account(text_of(text))

    def _with_account_acl(self, environ: Environ, start_response: StartResponse) -> StartResponse:
        """Wraps start_response to show an account's ACL to its owner."""
        path = client_path_of(environ)
        if path is None or path.account is None or path.container is not None:
            return start_response

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            if environ.get(OWNER):
                for name, value in headers:
                    if value and name.lower() == _CORE_HEADER:
                        headers = [*headers, ("X-Account-Access-Control", value)]
                        break
            return start_response(status, headers, *exc_info)

        return start

    # Login

    def _log_in(self, environ: Environ) -> Response:
        scripts: CorsService | None = environ.get(SCRIPTS)
        if scripts is not None and environ["REQUEST_METHOD"] == "OPTIONS":
            return scripts.preflight(Request(environ), "GET, OPTIONS")
        response = self._issue_token(environ)
        _note_login(environ, response)
        return self._with_cors(environ, response)

    def _with_cors(self, environ: Environ, response: Response) -> Response:
        """Adds CORS headers to a login response, so that scripts from the origins that the cluster allows can read
        it."""
        scripts: CorsService | None = environ.get(SCRIPTS)
        if scripts is not None and environ["PATH_INFO"].startswith(self._auth_prefix):
            scripts.decorate(environ["HTTP_ORIGIN"], response.headers, _TOKEN_HEADERS)
        return response

    def _issue_token(self, environ: Environ) -> Response:
        if environ["REQUEST_METHOD"] != "GET":
            return error_page(environ, HTTPStatus.METHOD_NOT_ALLOWED, "Use GET to request a token.")
        version, _, rest = environ["PATH_INFO"][len(self._auth_prefix) :].partition("/")
        if not version:
            return page(HTTPStatus.NOT_FOUND)
        if version == "v1.0":
            name = environ.get("HTTP_X_AUTH_USER") or environ.get("HTTP_X_STORAGE_USER") or ""
            key = environ.get("HTTP_X_AUTH_KEY") or environ.get("HTTP_X_STORAGE_PASS") or ""
            account, colon, user = name.partition(":")
            realm = [account] if colon else ["unknown"]
            pair = self._pairs.find(text_of(name)) if _is_text(name) else None
            # A chosen access key may have the name of a user, who must still be able to log in.
            if pair is not None and (not colon or _is_secret_of(pair, key)):
                return self._issue_for_access_key(environ, pair, key) or unauthorized(environ, realm)
            if not colon and (iam_key := _iam_key(environ, name)) is not None:
                return self._issue_for_iam_key(environ, iam_key, key) or unauthorized(environ, realm)
        elif version == "v1" and rest.count("/") == 1 and rest.endswith("/auth"):
            account = rest.removesuffix("/auth")
            name, key = _credentials_of_account(environ, account)
            _, colon, user = name.partition(":")
            realm = [account]
        else:
            return page(HTTPStatus.BAD_REQUEST, "Expected v1.0 or v1/<account>/auth")
        member = self._member(text_of(f"{account}:{user}"), fresh=True) if colon and user else None
        if not self._verify_key(environ, member, key):
            return unauthorized(environ, realm)
        assert member is not None
        return self._token_response(environ, member, member.user.binding)

    def _issue_for_access_key(self, environ: Environ, pair: KeyPair, secret: str) -> Response | None:
        """Returns a token that is bound to the access key, or None. Failures are throttled together with wrong keys."""
        caller = environ.get("REMOTE_ADDR") or ""
        self._throttle.wait(caller)
        is_valid = _is_secret_of(pair, secret) and pair.is_valid(self._now())
        member = self._member(pair.identity, fresh=True) if is_valid else None
        if member is None:
            self._throttle.failed(caller)
            return None
        if not pair.is_owners:
            # A proxy of Swift that has the token key takes the groups from the token.
            member = _Member(member.user, self._limited_groups(member.user))
        response = self._token_response(environ, member, access_key_binding(pair.id, pair.secret))
        response.headers[_USER_HEADER] = quoted(member.user.identity)
        if pair.until_s is not None:
            left_s = min(int(response.headers["x-auth-token-expires"]), pair.until_s - int(self._now()))
            response.headers["x-auth-token-expires"] = str(left_s)
        return response

    def _issue_for_iam_key(self, environ: Environ, key: AccessKey, secret: str) -> Response | None:
        """Returns a token that is bound to an IAM access key, or None for a wrong secret."""
        caller = environ.get("REMOTE_ADDR") or ""
        self._throttle.wait(caller)
        if not hmac.compare_digest(key.secret.encode(), secret.encode("latin-1", "replace")):
            self._throttle.failed(caller)
            return None
        binding = access_key_binding(key.id, key.secret)
        response = self._new_token(environ, f"{_OF_IAM},{_OF_IAM}", binding, f"$HOST/v1/{quoted(key.account)}")
        response.headers[_USER_HEADER] = quoted(key.user)
        notes_of(environ).counts_as = key.counts_as
        return response

    def _verify_key(self, environ: Environ, member: _Member | None, key: str) -> bool:
        """Returns whether the key is the user's.

        The comparison also runs for a user that does not exist, so that timing does not reveal user names. Repeated
        failures add a delay.
        """
        caller = environ.get("REMOTE_ADDR") or ""
        self._throttle.wait(caller)
        if self._users is None:
            expected = member.user.key.encode() if member is not None else b"\0"
            is_valid = hmac.compare_digest(expected, key.encode("latin-1", "replace"))
        else:
            is_valid = member is not None and _is_text(key) and self._users.verify_key(member.user, text_of(key))
        if not is_valid:
            self._throttle.failed(caller)
        return is_valid

    def _token_response(self, environ: Environ, member: _Member, binding: str) -> Response:
        user = member.user
        notes_of(environ).counts_as = counted_generation(user.identity, user.generation)
        # Code that reads a token treats the second group as the user.
        groups = ",".join(dict.fromkeys([user.account, user.identity, *member.groups.split(",")]))
        url = user.storage_url or f"$HOST/v1/{quoted(self._prefixes[0] + user.account)}"
        return self._new_token(environ, groups, binding, url)

    def _new_token(self, environ: Environ, groups: str, binding: str, url: str) -> Response:
        fresh = environ.get("HTTP_X_AUTH_NEW_TOKEN", "").lower() in ("true", "1", "yes", "on", "t", "y")
        bare, seconds = self._keys.issue(groups, binding, self._now(), fresh=fresh)
        token = self._prefixes[0] + bare
        headers = {
            "content-type": HTML,
            "x-auth-token": token,
            "x-storage-token": token,
            "x-auth-token-expires": str(seconds),
            "x-storage-url": self._storage_url(environ, url),
        }
        return Response(HTTPStatus.OK, headers)

    def _storage_url(self, environ: Environ, url: str) -> str:
        scheme = self._settings.storage_url_scheme
        if scheme == "default":
            scheme = url_scheme(environ)
        host = environ.get("HTTP_HOST") or f"{environ.get('SERVER_NAME', 'localhost')}:{environ.get('SERVER_PORT', 80)}"
        return url.replace("$HOST", f"{scheme}://{host}")


def _note_login(environ: Environ, response: Response) -> None:
    """Notes for the request's record who has logged in, or has tried to."""
    notes = notes_of(environ)
    name = (environ.get("HTTP_X_AUTH_USER") or environ.get("HTTP_X_STORAGE_USER") or "")[:256]
    name = text_of(name) if _is_text(name) else ""
    notes.action = "Login"
    if response.status != HTTPStatus.OK:
        notes.detail = f"name={name if ':' in name else abbreviated(name)}"
    elif _USER_HEADER in response.headers:
        notes.user, notes.access_key = unquote(response.headers[_USER_HEADER]), name
    else:
        notes.user = name


@lru_cache(maxsize=_CACHED_TOKENS)
def _external_user(groups: str, prefix: str) -> ExternalUser | None:
    """Returns the user whose identity policies apply, given User.granted(). None apply to a cluster administrator."""
    names = groups.split(",")
    identity = next((name for name in names if ":" in name), None)
    if identity is None or RESELLER_ADMIN in names:
        return None
    account, _, name = identity.partition(":")
    return ExternalUser(prefix + account, account, name, tuple(names))


def _iam_key(environ: Environ, key_id: str) -> AccessKey | None:
    """Returns the active IAM access key with this ID, or None. Raises UserDirectoryUnavailable."""
    identities: IdentityService | None = environ.get(IDENTITIES)
    return None if identities is None else identities.find(key_id) or identities.find_chosen(key_id)


def _is_secret_of(pair: KeyPair, wsgi_secret: str) -> bool:
    return hmac.compare_digest(pair.secret.encode(), wsgi_secret.encode("latin-1", "replace"))


def _without_secrets(start_response: StartResponse) -> StartResponse:
    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        return start_response(status, key_tokens.without_secrets(headers), *exc_info)

    return start


def _is_text(wsgi_text: str) -> bool:
    try:
        text_of(wsgi_text)
    except InvalidName:
        return False
    return True


def _credentials_of_account(environ: Environ, account: str) -> tuple[str, str]:
    """Returns (account:user, key) of a request to v1/<account>/auth, or ('', key) for a user of another account."""
    key = environ.get("HTTP_X_STORAGE_PASS") or environ.get("HTTP_X_AUTH_KEY") or ""
    user = environ.get("HTTP_X_STORAGE_USER")
    if user:
        return f"{account}:{user}", key
    name = environ.get("HTTP_X_AUTH_USER") or ""
    return (name if name.partition(":")[0] == account and ":" in name else ""), key


def _cached_claims(environ: Environ, prefix: str, token: str) -> TokenClaims | None:
    """Returns the claims that a Swift proxy stored in memcached for a token."""
    cache = environ.get(CACHE)
    value = cache.get(f"{prefix}/token/{token}") if cache is not None else None
    if not isinstance(value, list) or len(value) != 2 or not isinstance(value[1], str):
        return None
    try:
        return claims_of(value[1], int(value[0]))
    except TypeError, ValueError, OverflowError:
        return None


@reads(TempauthSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Tempauth]:
    settings = settings_for(TempauthSettings, global_conf, local_conf)
    source = SectionSource.find(global_conf.get("__file__", ""), local_conf)
    capabilities.register("tempauth", account_acls=True)

    def default_key() -> bytes:
        return cluster_key(load_cluster(swift_dir_of(global_conf)).secrets)

    site = SiteFile(swift_dir_of(global_conf))
    return lambda app: Tempauth(app, settings, default_key=default_key, source=source, site=site)
