"""GET, HEAD, PUT, POST and DELETE of accounts. See doc/formats/servers.md."""

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.constraints import check_metadata
from objstore.core.http.headers import title
from objstore.core.limits import Limits
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire import account_info
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import HTML, JSON, Response, page
from objstore.proxy.authz.check import is_owner
from objstore.proxy.authz.iam.service import IDENTITIES, IdentitiesUnavailable, IdentityService
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.server.consistency.database_timestamps import choose_timestamp
from objstore.proxy.server.handlers import locked_deletions
from objstore.proxy.server.handlers.grantees import bind_grantees, show_grantees
from objstore.proxy.server.handlers.link_keys import note_key_authors, show_personal_keys
from objstore.proxy.server.headers import hide_owner_headers, kept_headers, trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.listings import BadQuery, listing
from objstore.proxy.server.responses import failure, write_response
from objstore.proxy.server.routing import METHODS
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.update_targets import plan_without_targets

_SYSMETA = "x-account-sysmeta-"


class AccountHandlers:
    def __init__(self, services: Services, infos: InfoCache) -> None:
        self._services = services
        self._infos = infos
        self._autocreates = services.settings.account_autocreate

    @property
    def _limits(self) -> Limits:
        return self._services.cluster.limits

    def read(self, request: Request, path: ClientPath) -> Response:
        """Handles GET and HEAD."""
        account = _account(path)
        place = self._services.account_place(account)
        limit = self._limits.account_listing_limit
        try:
            response = listing(self._services, request, place, limit, [account_info.FOR_CLIENTS])
        except BadQuery as error:
            return page(HTTPStatus.BAD_REQUEST, error.reason)
        if response.status == HTTPStatus.NOT_FOUND:
            if account_info.is_deleted(response.headers):
                return Response(HTTPStatus.GONE, {"content-type": HTML, **account_info.DELETED})
            if self._autocreates:
                return empty_account(request.method, self._services.clock.now())
        response.headers.pop("x-put-timestamp", None)
        if not is_owner(request):
            hide_owner_headers(response.headers)
        else:
            show_grantees(request.environ, response.headers)
            show_personal_keys(request.environ, "account", response.headers)
        return response

    def put(self, request: Request, path: ClientPath) -> Response:
        if not self._services.settings.allow_account_management:
            return page(HTTPStatus.METHOD_NOT_ALLOWED, headers={"allow": METHODS})
        return _with_users(request.environ) or self._write(request, path)

    def post(self, request: Request, path: ClientPath) -> Response:
        response = _with_users(request.environ) or self._write(request, path)
        if response.status != HTTPStatus.NOT_FOUND or not self._autocreates or account_info.STATUS in response.headers:
            return response
        if not self.create(request.environ, _account(path)):
            return page(HTTPStatus.SERVICE_UNAVAILABLE, "The account could not be created")
        return self._write(request, path)

    def delete(self, request: Request, path: ClientPath) -> Response:
        if request.environ.get("QUERY_STRING"):
            return page(HTTPStatus.BAD_REQUEST, "Query parameters are not allowed when an account is deleted")
        if not self._services.settings.allow_account_management:
            return page(HTTPStatus.METHOD_NOT_ALLOWED, headers={"allow": METHODS})
        refused = locked_deletions.account_refusal(self._infos, request.environ, _account(path))
        return refused or _erase_identities(request.environ, _account(path)) or self._write(request, path)

    def create(self, environ: Environ, account: str) -> bool:
        """Creates an account on its first use, and returns True if a quorum has stored it.

        Only the account sysmeta that filters have set is taken from the request.
        """
        place = self._services.account_place(account)
        headers = [("Host", "localhost"), ("X-Timestamp", self._services.clock.now().internal)]
        if environ.get(TRANSACTION_ID):
            headers += [
                ("X-Trans-Id", environ[TRANSACTION_ID]),
                ("X-Openstack-Request-Id", environ[TRANSACTION_ID]),
            ]
        headers += [
            (title(name), value) for name, value in kept_headers(environ, "account") if name.startswith(_SYSMETA)
        ]
        headers += [*self._services.lessee_headers, ("Content-Length", "0")]
        request = BackendRequest("PUT", place.path, headers)
        with self._infos.changing(account):
            write = self._services.write(place, plan_without_targets(request))
        self._infos.await_leases(write)
        return write.quorum.has_success

    def _write(self, request: Request, path: ClientPath) -> Response:
        account = _account(path)
        kept = list(kept_headers(request.environ, "account"))
        if request.method != "DELETE":
            check_metadata(request.headers(), "account", self._limits)
        place = self._services.account_place(account)
        headers = [
            *((title(name), value) for name, value in kept),
            *self._services.lessee_headers,
            *trace_headers(request.environ),
            ("Content-Length", "0"),
        ]

        def write(timestamp: Timestamp) -> ReplicatedWrite:
            common = [("Host", "localhost"), ("X-Timestamp", timestamp.internal)]
            backend = BackendRequest(request.method, place.path, [*common, *headers])
            return self._services.write(
                place, plan_without_targets(backend), use_replication=uses_replication(request.environ)
            )

        chosen = choose_timestamp(self._services, request, place)
        if chosen is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        with self._infos.changing(account):
            written = chosen.written(request, self._services.clock, write)
        self._infos.await_leases(written)
        response = write_response(written, (account_info.STATUS,))
        if response.status == HTTPStatus.NOT_FOUND:
            # A replica that has the account from a failed PUT will pass it on, with the metadata of this POST.
            may_appear = request.method == "POST" and account_info.STATUS not in response.headers
            is_in_doubt = written.quorum.is_strong and (written.stored or written.replicas.unanswered)
            if may_appear and is_in_doubt and not self._autocreates:
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            # As in Swift's recorded response (acct-put-reseller), this is the only error without a body.
            response.body = b""
        return response


def _with_users(environ: Environ) -> Response | None:
    """Records which users a change of the ACL or of a key means. Returns a response if that fails."""
    return bind_grantees(environ) or note_key_authors(environ, "account")


def _erase_identities(environ: Environ, account: str) -> Response | None:
    """Empties the IAM directory of an account that is about to be deleted. Returns a response if that fails.

    Its keys and roles would otherwise stay valid in other accounts, and in a later account of the same name.
    """
    identities: IdentityService | None = environ.get(IDENTITIES)
    try:
        if identities is not None:
            identities.erase(environ, account, owner_of(account))
    except IdentitiesUnavailable:
        return page(HTTPStatus.SERVICE_UNAVAILABLE, "The account's IAM identities could not be deleted. Try again.")
    return None


def _account(path: ClientPath) -> str:
    assert path.account is not None
    return path.account


def empty_account(method: str, now: Timestamp) -> Response:
    """Returns the response for an account that has not been used yet and will be created automatically."""
    headers = {
        "content-type": JSON,
        **account_info.usage(0, 0, 0),
        "x-timestamp": now.normal,
        "x-put-timestamp": now.normal,
    }
    return Response(HTTPStatus.OK, headers, b"" if method == "HEAD" else b"[]")
