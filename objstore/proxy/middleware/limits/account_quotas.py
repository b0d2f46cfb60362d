"""The account_quotas filter, which refuses writes beyond an account's quota. Deletes are always allowed.

    X-Account-Quota-Bytes                   (also X-Account-Meta-Quota-Bytes, under which it is stored)
    X-Account-Quota-Count                   the number of objects
    X-Account-Quota-Bytes-Policy-<name>     and -Count-Policy-<name>: the quotas of one storage policy

Only reseller administrators can set or remove quotas, and quotas apply neither to them nor to the paired site. Any user
who may read the account can see its quotas.

Usage includes versions. Overwriting an object frees its size, unless the old object is kept as a version.

The account's counts lack the latest uploads, so they decide only if there is also room for all recent claims
(upload_claim.py). Otherwise the containers are counted (account_recount.py). Nothing bounds the delay of those counts,
so the last recount must also leave room for all claims since. There is none after a start of the proxy or the servers.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from objstore.core.errors import Damaged
from objstore.core.http.headers import environ_key, header_name, title
from objstore.core.info import AccountInfo, ContainerInfo
from objstore.core.names import RESERVED, ClientPath
from objstore.core.policy import Policies
from objstore.core.quota import QuotaAllowance, QuotaUsage, SeenClaims, is_settable, limit_of
from objstore.core.replicas import SITE_PEER
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import INFO, QUOTAS, RESELLER, Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.errors import damaged
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.check import denial, is_system_request
from objstore.proxy.middleware.limits.account_recount import AccountRecounts, Recount
from objstore.proxy.middleware.limits.container_quotas import limited_upload, over_quota
from objstore.proxy.middleware.limits.upload_claim import UploadLimits
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, reads

_UNITS = ("bytes", "count")
_NAMES = ("account's quota", "account's quota for this storage policy")
_CLAIMS_NAME = f"{RESERVED}quota"


@dataclass(frozen=True)
class AccountQuotasSettings(Settings):
    pass


class AccountQuotas:
    def __init__(self, app: WSGIApp, policies: Policies) -> None:
        self._app = app
        self._policies = policies
        self._recounts = AccountRecounts(app)
        self._stored = dict(_names(policies))
        """Maps each lower-case client header of a quota to the header under which the account stores it."""
        self._shown = {stored: shown for shown, stored in self._stored.items()}
        self._setting = {environ_key(name): environ_key(stored) for name, stored in self._stored.items()}
        kept = {key: key for key in self._setting.values()}
        removed = {_removal(key): target for key, target in {**self._setting, **kept}.items()}
        self._removing = removed

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path = client_path_of(environ)
        if path is None or path.account is None:
            return self._app(environ, start_response)
        if path.container is None:
            refused = self._convert_headers(environ)
            body = (refused or self._app)(environ, start_response if refused else self._showing(start_response))
            return body
        method, app = environ["REQUEST_METHOD"], self._app
        if method in ("PUT", "POST") and self._is_limited(environ, path):
            if method == "PUT" and path.obj is not None:
                limits = UploadLimits(_CLAIMS_NAME, partial(self._remaining_for, environ, path))
                app = partial(limited_upload, app, limits)
            else:
                environ.setdefault(QUOTAS, ())
                app = self._refusal_when_full(environ, path) or app
        return app(environ, start_response)

    # Setting and showing quotas

    def _convert_headers(self, environ: Environ) -> Response | None:
        """Renames the client's quota headers to their stored form. Returns an error response if they are not
        allowed."""
        found = [key for key in environ if key in self._setting or key in self._removing]
        meta = "HTTP_X_ACCOUNT_META_QUOTA_BYTES"
        if meta in environ:
            found.append(meta)
        if not found or environ["REQUEST_METHOD"] not in ("PUT", "POST"):
            return None
        if not environ.get(RESELLER):
            return page(HTTPStatus.FORBIDDEN, "Only reseller administrators can set account quotas.")
        for key in found:
            value = "" if key in self._removing else environ[key]
            if not is_settable(value):
                name = title(header_name(key))
                return page(HTTPStatus.BAD_REQUEST, f"Invalid quota: {name} must be a whole number or empty.")
            target = self._removing.get(key) or self._setting.get(key, key)
            del environ[key]
            environ[target] = value.strip()
        return None

    def _showing(self, start_response: StartResponse) -> StartResponse:
        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            if is_success(int(status[:3])):
                shown = [(self._shown.get(name.lower()), value) for name, value in headers]
                headers = headers + [(title(name), value) for name, value in shown if name is not None]
            return start_response(status, headers, *exc_info)

        return start

    # Enforcing quotas

    def _is_limited(self, environ: Environ, path: ClientPath) -> bool:
        if environ.get(RESELLER) or environ.get(SITE_PEER):
            return False
        if path.obj is None and environ["REQUEST_METHOD"] == "POST" and is_system_request(environ):
            return False  # A bucket's S3 settings, such as its lifecycle rules or its public access block.
        account: AccountInfo = environ[INFO].account(environ, path.account)
        return account.is_damaged or (account.exists and _has_quota(account))

    def _refusal_when_full(self, environ: Environ, path: ClientPath) -> Response | None:
        """Checks a write that stores no object."""
        try:
            quota = self._remaining(*_fetch_infos(environ, path))
        except Damaged as error:
            return damaged(error)
        if quota.takes(QuotaUsage()):
            return None
        acl = None if path.obj is None else environ[INFO].container(environ, path.account, path.container).write_acl
        return over_quota(Request(environ), acl, quota.exceeded_by(QuotaUsage()))

    def _remaining_for(
        self, environ: Environ, path: ClientPath, wanted: QuotaUsage, seen: SeenClaims | None
    ) -> list[QuotaAllowance]:
        """Implements UploadLimits.remaining."""
        account, container = _fetch_infos(environ, path)
        assert path.account is not None and container is not None
        quota, index = self._remaining(account, container), container.policy_index
        is_clear = quota.takes(wanted if seen is None else seen.recent)
        if is_clear and seen is not None:
            last = self._recounts.last(path.account, seen)
            is_clear = last is not None and _recounted(quota, last[0], index).takes(last[1])
        # A stranger causes no recount.
        if is_clear or denial(Request(dict(environ)), container.write_acl) is not None:
            return [quota]
        return [_recounted(quota, self._recounts.fresh(environ, path.account, seen), index)]

    def _remaining(self, account: AccountInfo, container: ContainerInfo | None) -> QuotaAllowance:
        """Returns the remaining quota of the account, including its quota for the container's storage policy."""
        byte_quotas = [(limit_of(account.meta, "quota-bytes"), account.bytes_used)]
        count_quotas = [(limit_of(account.sysmeta, "quota-count"), account.object_count)]
        if container is not None and container.exists:
            byte_quotas.append(self._policy_quota(account, container.policy_index, "bytes"))
            count_quotas.append(self._policy_quota(account, container.policy_index, "count"))
        return QuotaAllowance(tuple(byte_quotas), tuple(count_quotas), names=_NAMES)

    def _policy_quota(self, account: AccountInfo, index: int, unit: str) -> tuple[int | None, int]:
        """Returns (limit, used) for a storage policy in the account."""
        policy = self._policies.by_index(index)
        if policy is None:
            return None, 0
        used = {"bytes": "bytes-used", "count": "object-count"}[unit]
        limit = limit_of(account.sysmeta, f"quota-{unit}-policy-{index}")
        return limit, account.policy_usage.get(f"{policy.name.lower()}-{used}", 0)


def _fetch_infos(environ: Environ, path: ClientPath) -> tuple[AccountInfo, ContainerInfo | None]:
    """Returns the account with its current counts, and the container of an object. Raises Damaged."""
    infos = environ[INFO]
    account: AccountInfo = infos.account(environ, path.account, fresh=True)
    if account.is_damaged or account.lacks_rows:
        raise Damaged("The account")
    return account, None if path.obj is None else infos.container(environ, path.account, path.container)


def _recounted(quota: QuotaAllowance, recount: Recount, policy_index: int) -> QuotaAllowance:
    """Returns the quotas of an account and of a policy with the usage that a recount has found."""
    usages = sum(recount.values(), QuotaUsage()), recount.get(policy_index, QuotaUsage())
    return replace(
        quota,
        of_bytes=tuple((limit, used.size_bytes) for (limit, _), used in zip(quota.of_bytes, usages, strict=False)),
        of_count=tuple((limit, used.count) for (limit, _), used in zip(quota.of_count, usages, strict=False)),
    )


def _has_quota(account: AccountInfo) -> bool:
    return "quota-bytes" in account.meta or any(name.startswith("quota-") for name in account.sysmeta)


def _names(policies: Policies) -> Iterator[tuple[str, str]]:
    """Yields (client header, stored header) for each quota, in lower case."""
    yield "x-account-quota-bytes", "x-account-meta-quota-bytes"
    yield "x-account-quota-count", "x-account-sysmeta-quota-count"
    for policy in policies:
        for unit in _UNITS:
            yield (
                f"x-account-quota-{unit}-policy-{policy.name.lower()}",
                f"x-account-sysmeta-quota-{unit}-policy-{policy.index}",
            )


def _removal(key: str) -> str:
    """HTTP_X_ACCOUNT_QUOTA_COUNT -> HTTP_X_REMOVE_ACCOUNT_QUOTA_COUNT."""
    return key.replace("HTTP_X_", "HTTP_X_REMOVE_", 1)


@reads(AccountQuotasSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], AccountQuotas]:
    settings_for(AccountQuotasSettings, global_conf, local_conf)
    policies = load_cluster(swift_dir_of(global_conf)).policies
    capabilities.register("account_quotas")
    return lambda app: AccountQuotas(app, policies)
