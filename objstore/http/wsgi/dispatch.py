"""The WSGI boundary of a storage server, which dispatches on the method, maps errors to responses and serves OPTIONS.

The account, container and object servers are each a table of handlers in a BackendApp. See doc/formats/servers.md.
"""

import logging
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack

from objstore import __version__
from objstore.core.wire import write_batches
from objstore.core.wire.clock import UNCONFIRMED_CLOCK
from objstore.core.wire.consistency.times import CONSISTENCY, STRONG, TIMES
from objstore.core.wire.protocol import PROTOCOL, PROTOCOL_HEADER
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.http.wsgi.write_channel import Commit, Lanes
from objstore.runtime import confirmed_time
from objstore.runtime.disk.change_tokens import boot_id
from objstore.runtime.disk.errors import disk_errors

Handler = Callable[[Request], Response]
_IGNORE_WRITES = frozenset({"healthcheck", "recon"})
"""The filters that do not need to see the requests that write objects and rows."""


def write_channel_handler(commit: Commit, logger: logging.Logger) -> Handler:
    """Returns the handler that upgrades a connection to a write channel (core/wire/write_batches.py)."""
    lanes = Lanes(commit, logger)

    def upgrade(request: Request) -> Response:
        if request.header("upgrade") != write_batches.PROTOCOL:
            return plain(HTTPStatus.BAD_REQUEST, f"Expected Upgrade: {write_batches.PROTOCOL}")
        return Response(HTTPStatus.SWITCHING_PROTOCOLS, {"upgrade": write_batches.PROTOCOL}, lanes)

    return upgrade


class BackendApp:
    """A WSGI application that dispatches requests to handlers.

    handlers: The handler of each method.
    replication_handlers: The handlers of REPLICATE and similar methods.
    replication_server: True serves only the replication handlers and OPTIONS, False hides them, and None serves all.
    resources: What close() releases, in reverse order. The code that builds the application adds to it.
    """

    def __init__(
        self,
        server_type: str,
        handlers: Mapping[str, Handler],
        replication_handlers: Mapping[str, Handler],
        *,
        own_handlers: Mapping[str, Handler] | None,
        replication_server: bool | None = None,
        logger: logging.Logger,
    ) -> None:
        """own_handlers serves the methods of the cluster's own protocols. The Allow header omits them."""
        self._handlers: dict[str, Handler] = {}
        if replication_server is not True:
            self._handlers.update(handlers)
        if replication_server is not False:
            self._handlers.update(replication_handlers)
        self._handlers["OPTIONS"] = self._options
        self._allow = ", ".join(sorted(self._handlers))
        if own_handlers and replication_server is not True:
            self._handlers.update(own_handlers)
        self._server = f"{server_type}-server/{__version__}"
        self._logger = logger
        self.resources = ExitStack()

    def close(self) -> None:
        """Ends the background work and threads, and closes the idle files. Call this after the server has stopped.

        Only a process that outlives its server needs this. The handlers form reference cycles, and timers refer to
        them, so the garbage collector would release these resources much later.
        """
        self.resources.close()

    def stands_behind(self, filters: Iterable[str]) -> None:
        """Takes the names of the pipeline's filters. Records are refused if one of them may need to see each write as
        a request."""
        if not _IGNORE_WRITES.issuperset(filters):
            self._handlers.pop(write_batches.METHOD, None)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        request = Request(environ)
        return self.respond(request)(environ, start_response)

    def respond(self, request: Request) -> Response:
        handler = self._handlers.get(request.method)
        if handler is None:
            return plain(HTTPStatus.METHOD_NOT_ALLOWED, headers={"allow": self._allow})
        try:
            with disk_errors(request.path.lstrip("/").partition("/")[0]):
                return handler(request)
        except Exception as error:  # The request boundary.
            response = error_response(error)
            if response is not None:
                return response
            self._logger.exception("method=%s path=%r: unexpected error", request.method, request.path)
            return plain(HTTPStatus.INTERNAL_SERVER_ERROR, "Internal server error; see the server's log for details")

    def _options(self, request: Request) -> Response:
        own = {CONSISTENCY: STRONG} if TIMES in self._handlers else {}
        own[PROTOCOL_HEADER] = PROTOCOL
        if confirmed_time.is_suspended():
            own[UNCONFIRMED_CLOCK] = str(boot_id())
        return plain(HTTPStatus.OK, headers={"allow": self._allow, "server": self._server, **own})
