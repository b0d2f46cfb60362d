"""The console's part of its sessions (cluster/configuration/console_sessions.py): challenges, tokens and logout."""

import logging
from collections.abc import Mapping
from functools import partial
from pathlib import Path

from objstore.admin.logout import log_out
from objstore.admin.node.durable_changes import changes_on_drives
from objstore.cluster.configuration.console_sessions import ConsoleSession
from objstore.cluster.directory import ClusterDirectory
from objstore.console.api.request import ConsoleRefused
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.console_sessions import TOKEN, ConsoleSessions
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.green import ThreadPool

_log = logging.getLogger("objstore.console")


class SessionApi:
    """sessions: None on a machine without swift.conf, where the pages get Keystone's or a role's token itself.
    directory: None if the proxy's files are not those of a cluster's directory, so that no logout can be stored.
    """

    def __init__(self, sessions: ConsoleSessions | None, directory: ClusterDirectory | None) -> None:
        self._sessions = sessions
        self._directory = directory
        self._thread = ThreadPool(1)  # Any user can log out, which must not hold up the administrators' requests.

    @classmethod
    def of_proxy(cls, swift_dir: Path) -> SessionApi:
        """Raises ConfigError."""
        if not presence.exists(swift_dir / FILE_NAME):
            return cls(None, None)
        directory = ClusterDirectory(swift_dir.parent)
        return cls(ConsoleSessions(load_cluster(swift_dir)), directory if directory.etc == swift_dir else None)

    def challenge(self) -> str:
        """Raises ConsoleRefused."""
        if self._sessions is None:
            raise ConsoleRefused(
                HTTPStatus.NOT_FOUND, f"This login needs the cluster's {FILE_NAME} beside the console."
            )
        return self._sessions.new_challenge()

    def begin(self, user: str, login: Mapping[str, str]) -> Mapping[str, str]:
        """Returns the result of a login with a console token in place of its `token`."""
        return login if self._sessions is None else {**login, "token": self._sessions.new_token(user, login["token"])}

    def unwrap(self, environ: Environ) -> None:
        if self._sessions is not None:
            self._sessions.unwrap(environ)

    def end(self, environ: Environ) -> list[str]:
        """Ends the request's session, and returns the nodes that may still accept it. Raises ConsoleRefused."""
        if self._sessions is None or self._directory is None:
            raise ConsoleRefused(HTTPStatus.NOT_IMPLEMENTED, "This console has no cluster directory to store a logout.")
        session = self._sessions.session_of(environ.get(TOKEN, ""))
        if session is None:
            raise ConsoleRefused(HTTPStatus.UNAUTHORIZED, "expected the token of a console session in X-Auth-Token")
        try:
            return self._thread.run(partial(_end, self._directory, session))
        except (DomainError, ConfigError, OSError) as error:
            _log.error("cannot store a logout: %s", error)
            text = "The cluster cannot store the logout now. The console's log has the reason."
            raise ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, text) from None


def _end(directory: ClusterDirectory, session: ConsoleSession) -> list[str]:
    with changes_on_drives(directory, _log.warning):
        return log_out(directory, session)
