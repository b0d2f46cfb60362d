"""Decides whether the limits admit one client request, and paces its bodies.

A request above a limit is refused. When the client repeats it, it may wait for its turn instead, so that a client with
a few attempts succeeds although its other threads keep the allowance exhausted. A client that imitates a repetition
gains nothing but the wait.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache

from objstore.core.rate_limits import ACCOUNT, ANY_USER, BUCKET, LimitSubject
from objstore.core.sizes import describe_size
from objstore.core.usage import counted_name, split_counted
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RAW_TARGET, REMOTE_USER, S3_REQUEST, Environ, client_path_of
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response, plain
from objstore.http.wsgi.throttle import ASSUMED_BY
from objstore.proxy.authz.evaluation import is_signed_with_account_key
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL, represented_user
from objstore.proxy.authz.namesakes import counted_caller
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.middleware.limits.throttle.table import Allowance, Allowances
from objstore.runtime.shared_memory.pacing import SharedPacing

REPETITION_WAIT_S = 10.0
"""The longest wait of a repeated request. It is well below the time after which clients give up on a response."""
BACKLOG_S = 1.0
"""A new request is refused if the transfers in progress wait longer than this for each of their pieces."""
_PIECES_PER_S = 20
_PIECE_BYTES_MAX = 1 << 20


class RequestThrottle:
    """The Throttle (http/wsgi/throttle.py) of one request.

    piece_bytes: The most bytes to transfer between two calls of pace(), or 0 while no limit on bandwidth applies.
    has_responded: The response has begun, so that a refusal would truncate it.
    """

    refusal = ""
    piece_bytes = 0
    has_responded = False
    _caller = ""
    _is_admitted = False
    _is_repetition = False
    _unpaced_items = -1
    _unpaced_bytes = 0

    def __init__(
        self,
        environ: Environ,
        allowances: Allowances,
        shared: SharedPacing,
        now: Callable[[], float],
        sleep: Callable[[float], None],
    ) -> None:
        self._client = environ
        self._allowances = allowances
        self._shared = shared
        self._now = now
        self._sleep = sleep
        self._charged: list[Allowance] = []

    def admits_caller(self, environ: Environ) -> bool:
        groups = environ.get(REMOTE_USER)
        if self._caller or not groups:
            return not self.refusal
        self._caller = groups
        if is_signed_with_account_key(environ):
            path = client_path_of(environ)
            account = owner_of(path.account or "") if path else ""
            return self._admits([(ACCOUNT, account), *self._bucket_of(environ)])
        external = environ.get(EXTERNAL_USER)
        also = environ.get(ASSUMED_BY) or represented_user(environ)
        is_admitted = self._admits(_subjects(groups, external.owner if external else "", also))
        if not is_admitted and (caller := external or environ.get(PRINCIPAL)) is not None:
            notes_of(environ).account = caller.account  # The bucket is not looked up. It counts if this account has it.
        return is_admitted

    def admits_to_bucket(self, environ: Environ) -> bool:
        is_admitted = self._admits(self._bucket_of(environ))
        if not is_admitted and (path := client_path_of(environ)) is not None:
            notes_of(environ).account = path.account or ""
        self._is_admitted = True
        self._pace_one_item()
        return is_admitted

    def pace_item(self) -> None:
        self._unpaced_items += 1
        self._pace_one_item()

    def response(self) -> Response:
        return plain(HTTPStatus.SERVICE_UNAVAILABLE, "" if self._client["REQUEST_METHOD"] == "HEAD" else self.refusal)

    def pace(self, size_bytes: int) -> None:
        """Charges a piece of a body, and waits until the limits allow it."""
        if not self.piece_bytes:
            self._unpaced_bytes += size_bytes  # A form or a manifest may be read before its limits are known.
            return
        now_s, wait_s = self._now(), 0.0
        for each in self._charged:
            each.bandwidth.charge(now_s, size_bytes + self._unpaced_bytes)
            wait_s = max(wait_s, each.bandwidth.wait_s(now_s))
        self._unpaced_bytes = 0
        if wait_s:
            self._sleep(wait_s)

    def end(self) -> None:
        """Breaks the reference cycle with the environ, or every request would need the garbage collector."""
        self._client = {"REQUEST_METHOD": ""}

    def _bucket_of(self, environ: Environ) -> list[tuple[str, str]]:
        path = client_path_of(environ)
        if path is None or path.container is None:
            return []
        subject = BUCKET, f"{path.account}/{visible_container(path.container)}"
        return [subject] if subject in self._allowances and not self._lists_buckets(environ) else []

    def _lists_buckets(self, environ: Environ) -> bool:
        """Returns whether the client asked for a list of buckets, for which the access to each may be checked."""
        if self._client["REQUEST_METHOD"] != "GET":
            return False
        named = environ.get(S3_REQUEST) or client_path_of(self._client)
        return named is not None and not named.container

    def _admits(self, subjects: Iterable[tuple[str, str]]) -> bool:
        """Charges all the limits of these subjects that the request has not paid yet, or none of them."""
        if self.refusal:
            return False
        new = [each for each in map(self._allowances.get, subjects) if each and each not in self._charged]
        if not new:
            return True
        now_s = self._now()
        if not (self.has_responded and self._is_admitted):
            self.refusal = next(filter(None, (self._refusal_by(each, now_s) for each in new)), "")
            if self.refusal:
                self._shared.mark(self._signature())
                return False
        self._charged += new
        if rates := [each.limit.bandwidth for each in self._charged if each.limit.bandwidth]:
            self.piece_bytes = min(min(rates) // _PIECES_PER_S, _PIECE_BYTES_MAX)
        self._take_turn(new, now_s)
        return True

    def _pace_one_item(self) -> None:
        """The first items start before the limits are known, and take their turns when they are authorized."""
        if self._unpaced_items > 0 and self._charged and not self.refusal:
            self._unpaced_items -= 1
            self._take_turn(self._charged, self._now())

    def _take_turn(self, allowances: Sequence[Allowance], now_s: float) -> None:
        wait_s = 0.0
        for each in allowances:
            wait_s = max(wait_s, each.requests.wait_s(now_s))
            each.requests.charge(now_s)
        if wait_s:
            self._sleep(wait_s)

    def _refusal_by(self, allowance: Allowance, now_s: float) -> str:
        """Returns why a limit refuses the request, or ""."""
        wait_s, backlog_s = allowance.requests.wait_s(now_s), allowance.bandwidth.wait_s(now_s)
        if not wait_s and backlog_s <= BACKLOG_S:
            return ""
        self._is_repetition = self._is_repetition or self._shared.take_mark(self._signature())
        if self._is_repetition and max(wait_s, backlog_s) <= REPETITION_WAIT_S:
            return ""
        limit = allowance.limit
        rate = f"{limit.requests} requests" if wait_s else describe_size(limit.bandwidth)
        return f"The {allowance.subject.kind} has reached its limit of {rate} per second. Wait a moment and try again."

    def _signature(self) -> str:
        """Returns a text that is the same for all attempts of a request."""
        client = self._client
        return f"{self._caller} {client['REQUEST_METHOD']} {client.get(RAW_TARGET)} {client.get('HTTP_RANGE')}"


@lru_cache(maxsize=4096)
def _subjects(groups: str, owner: str, also: str) -> tuple[tuple[str, str], ...]:
    """Returns the users and the accounts whose limits apply to a caller.

    owner: A Keystone user's project.
    also: The counted_name() of a further user as whom the caller counts, or "".
    """
    users = [user for user in (counted_caller(groups), also) if user]
    users += [counted_name(split_counted(user)[0], ANY_USER) for user in users]
    accounts = {owner} if owner else {user.partition(":")[0] for user in users}
    return (*map(LimitSubject.of_user, users), *((ACCOUNT, account) for account in sorted(accounts)))
