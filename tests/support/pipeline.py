"""A WSGI app that records its requests, and a client that calls any app without a server."""

from collections.abc import Callable, Iterable
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import FINISH, NOTE, Environ, ExchangeOutcome, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import BytesInput, SubResponse, call

Answer = Callable[[Environ], Response]


class RecordingApp:
    """Responds to every request according to `answer`, and records environs in `seen` and bodies in `bodies`."""

    def __init__(self, answer: Answer | Response | None = None) -> None:
        self.seen: list[Environ] = []
        self.bodies: list[bytes] = []
        self.answer = answer or Response(HTTPStatus.OK, {"content-type": "text/plain"}, b"inside")

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        self.seen.append(environ)
        self.bodies.append(environ["wsgi.input"].read())
        answer = self.answer if isinstance(self.answer, Response) else self.answer(environ)
        return answer(environ, start_response)

    @property
    def last(self) -> Environ:
        return self.seen[-1]


def make_environ(
    method: str = "GET",
    path: str = "/v1/AUTH_test",
    query: str = "",
    headers: Any = (),
    body: bytes = b"",
    **extra: Any,
) -> Environ:
    """Returns an environ like those of objstore's server. headers: A mapping or pairs."""
    environ: Environ = {
        "REQUEST_METHOD": method,
        "PATH_INFO": path,
        "QUERY_STRING": query,
        "SERVER_PROTOCOL": "HTTP/1.1",
        "REMOTE_ADDR": "127.0.0.1",
        "REMOTE_PORT": "40000",
        "HTTP_HOST": "127.0.0.1:8080",
        "wsgi.url_scheme": "http",
        "wsgi.input": BytesInput(body),
        "objstore.raw_target": path + (f"?{query}" if query else ""),
        **extra,
    }
    if body:
        environ["CONTENT_LENGTH"] = str(len(body))
    for name, value in dict(headers).items():
        environ[environ_key(name)] = value
    return environ


class Reply:
    """A response that has been read completely."""

    def __init__(self, response: SubResponse, environ: Environ) -> None:
        self.status = response.status
        self.headers = response.headers
        self.body = response.read(1 << 30)
        self.environ = environ


def send(app: WSGIApp, method: str = "GET", path: str = "/v1/AUTH_test", **options: Any) -> Reply:
    environ = make_environ(method, path, **options)
    return Reply(call(app, environ), environ)


def finish(environ: Environ, **facts: Any) -> None:
    """Runs the finish callbacks, as the server does at the end of an exchange."""
    outcome = ExchangeOutcome(
        **{
            "status": 200,
            "bytes_received": 0,
            "bytes_sent": 0,
            "elapsed_s": 0.25,
            "first_byte_s": 0.125,
            "is_complete": True,
            **facts,
        }
    )
    for callback in environ.get(FINISH, ()):
        callback(outcome)
    if NOTE in environ:
        sizes = outcome.bytes_received, outcome.bytes_sent
        times = 0.0, outcome.first_byte_s, outcome.elapsed_s
        environ[NOTE](environ, (environ["REQUEST_METHOD"], str(outcome.status), outcome.is_complete, *sizes, *times))
