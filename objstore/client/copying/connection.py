"""The clients of a replication target, for green threads.

They use the HTTP client for external services, as event targets do: TLS is verified, redirects are never followed, and
every wait and every buffered response has a limit. No request is repeated, because a repeated write can be a duplicate.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

from objstore.client.account import Account
from objstore.client.errors import ClientError
from objstore.client.exchange import AGENT, ReplayableBody, StreamingResponse
from objstore.client.login import ApiRequest, ExistingToken, KeystoneV3, Login, PasswordV1
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from objstore.core.bucket_replication.targets import SWIFT, ReplicationTarget
from objstore.core.names import wsgi_of
from objstore.http.client.external import ServiceClient, ServiceError, ServiceTrust, StreamedServiceResponse
from objstore.http.client.service_url import parse_url
from objstore.runtime import green
from objstore.runtime.net.client_tls import authorities_file

TIMEOUT_S = 60.0
"""The limit for each wait, and for reading a response that is held in memory."""
_RESPONSE_BYTES_MAX = 16 << 20


def check_address(target: ReplicationTarget) -> None:
    """Raises ValueError if a target's address or credentials cannot be used. The message repeats neither."""
    url = parse_url(target.endpoint)
    if "?" in url.target or (target.kind != SWIFT and url.target != "/"):
        raise ValueError("the URL must have no query, and an S3 endpoint must have no path")
    if target.authorities and url.scheme != "https":
        raise ValueError("a CA certificate applies only to TLS; use https://")
    if not (target.access_key and target.secret and f"{target.access_key}{target.secret}{target.region}".isprintable()):
        raise ValueError("a key and a secret are required, and each must be one line of printable characters")


def s3_client(target: ReplicationTarget) -> S3Client:
    """Returns a client that has not connected yet. Close its `account.session`. Raises ClientError."""
    transport = _transport(target)
    login = ExistingToken(str(parse_url(target.endpoint)), "")
    account = Account(Session(login, retries=0, sleep=green.sleep, transport=transport))
    credentials = [S3Credentials(target.access_key, target.secret)]
    return S3Client(account, credentials, target.region, no_key="the target does not know the access key")


def swift_account(target: ReplicationTarget) -> Account:
    """Returns a client that has not logged in yet. Close its `session`. Raises ClientError."""
    options = target.options
    login: Login = PasswordV1(target.endpoint, target.access_key, target.secret)
    if "project" in options:
        project = {"name": options["project"], "domain": {"name": options.get("project_domain", "Default")}}
        domain = {"name": options.get("user_domain", "Default")}
        login = KeystoneV3(target.endpoint, target.access_key, target.secret, project, domain, target.region)
    return Account(Session(login, retries=0, sleep=green.sleep, transport=_transport(target)))


def _transport(target: ReplicationTarget) -> _GreenTransport:
    try:
        check_address(target)
        with authorities_file(target.authorities) as path:
            return _GreenTransport(ServiceClient(trust=ServiceTrust(path), timeout_s=TIMEOUT_S))
    except ValueError as error:
        raise ClientError(str(error)) from None


class _GreenTransport:
    """See Transport."""

    def __init__(self, client: ServiceClient) -> None:
        self._client = client

    def exchange(self, question: ApiRequest, body: ReplayableBody | None) -> StreamingResponse:
        sent = {"User-Agent": AGENT, **question.headers}
        headers = [(wsgi_of(name), wsgi_of(value)) for name, value in sent.items() if name != "Host"]
        size_bytes = body.size if body is not None else 0
        # The client repeats a request if a reused connection breaks, unless it has begun to send a body in blocks.
        blocks: bytes | Iterable[bytes] = b"" if question.method in ("GET", "HEAD") else (b"",)
        if body is not None and size_bytes:
            blocks = body.pieces()
        try:
            with _as_os_error():
                return _GreenResponse(self._client.open(question.method, question.url, headers, blocks, size_bytes))
        except ValueError:
            # The message could show the value of a header, which may be a secret.
            raise ClientError(f"{question.method}: a header or the body's length is not valid in a request") from None

    def close(self) -> None:
        self._client.close()


class _GreenResponse:
    """See StreamingResponse."""

    def __init__(self, response: StreamedServiceResponse) -> None:
        self._response = response
        self.status, self.size, self.body = response.status, response.length, b""
        self.headers = {
            name: value.encode("latin-1").decode("utf-8", "replace") for name, value in response.headers.items()
        }

    def load(self) -> None:
        with closing(self), _as_os_error(), green.deadline(TIMEOUT_S):
            self.body = self._response.read_all(_RESPONSE_BYTES_MAX)

    def pieces(self, at_once_bytes: int) -> Iterator[bytes]:
        with _as_os_error():
            while piece := self._response.read_some(at_once_bytes):
                yield piece

    def close(self) -> None:
        self._response.close()


@contextmanager
def _as_os_error() -> Iterator[None]:
    try:
        yield
    except ServiceError as error:
        # The session names the request itself, so only the host and the cause remain.
        raise ConnectionError(str(error).partition(": ")[2] or str(error)) from None
    except green.TimedOut:
        raise TimeoutError(f"no complete response within {TIMEOUT_S:g} s") from None
