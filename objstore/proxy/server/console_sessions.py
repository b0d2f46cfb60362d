"""Translates the logins and tokens of the console (cluster/configuration/console_sessions.py) for the auth filters.

A request with a challenge or a console token is rewritten before the first filter runs. Whatever is invalid reaches the
filters as a wrong key or an unknown token, so they refuse, throttle and record it like any other.
"""

import hmac
import json
import logging
import os
import secrets
from contextlib import suppress
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from objstore.cluster.configuration.console_sessions import (
    LOGOUTS_ENTRY,
    TOKEN_PREFIX,
    ConsoleSession,
    LoginChallenge,
    LogoutList,
    SessionSeals,
    login_signature,
)
from objstore.core.errors import InvalidName
from objstore.core.names import text_of, wsgi_of
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.proxy.authz.access_keys import AccessKeys, UserDirectoryUnavailable
from objstore.runtime.config.cluster import Cluster

TOKEN, CHALLENGE = "HTTP_X_AUTH_TOKEN", "HTTP_X_AUTH_CHALLENGE"
_USER, _KEY, _SIGNATURE = "HTTP_X_AUTH_USER", "HTTP_X_AUTH_KEY", "HTTP_X_AUTH_SIGNATURE"
_LOGIN_PATH = "/auth/v1.0"
_TOKEN_HEADERS = ("x-auth-token", "x-storage-token")
_log = logging.getLogger("objstore.sessions")


class ConsoleSessions:
    """The sessions as one node knows them, from its copy of the cluster's configuration."""

    def __init__(self, cluster: Cluster) -> None:
        self._seals = SessionSeals(cluster.secrets)
        self._file = _LogoutFile(cluster.swift_dir / "config.json")

    def new_challenge(self) -> str:
        return self._seals.seal_challenge(self._challenge())

    def new_token(self, user: str, inner: str) -> str:
        """Begins a session for a login that the console has made itself."""
        return self._seals.seal_token(self._challenge().session_of(user), inner)

    def session_of(self, token: str) -> ConsoleSession | None:
        """Returns the session of a console token, even if it has ended."""
        opened = self._seals.open_token(token)
        return None if opened is None else opened[0]

    def unwrap(self, environ: Environ) -> None:
        """Replaces a console token by its inner token, unless the session has ended."""
        token = environ.get(TOKEN, "")
        if token.startswith(TOKEN_PREFIX) and (opened := self._seals.open_token(token)) is not None:
            logouts = self._file.current()
            if logouts is not None and not logouts.has(opened[0]):
                environ[TOKEN] = opened[1]

    def log_in(self, environ: Environ, start_response: StartResponse, keys: AccessKeys) -> StartResponse:
        """Prepares a login that has a challenge, and returns a start_response that wraps the resulting token."""
        if environ["PATH_INFO"] != _LOGIN_PATH:
            return start_response
        text, signature = environ.pop(CHALLENGE), environ.pop(_SIGNATURE, None)
        challenge = self._seals.open_challenge(text)
        if challenge is None:
            environ[_KEY] = secrets.token_hex()
            return start_response
        if signature is not None:
            environ[_KEY] = _proven_secret(keys, environ.get(_USER, ""), text, signature) or secrets.token_hex()

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            found = {name.lower(): value for name, value in headers}
            if "x-auth-token" in found:
                user = unquote(found.get("x-objstore-user", "")) or environ.get(_USER, "")
                token = self._seals.seal_token(challenge.session_of(user), found["x-auth-token"])
                headers = [(name, token if name.lower() in _TOKEN_HEADERS else value) for name, value in headers]
            return start_response(status, headers, *exc_info)

        return start

    def _challenge(self) -> LoginChallenge:
        return LoginChallenge.new(self._file.current() or LogoutList())


def _proven_secret(keys: AccessKeys, wsgi_id: str, challenge: str, signature: str) -> str:
    """Returns the secret of an access key as a header value if the signature was made with it, and otherwise ""."""
    with suppress(InvalidName, UserDirectoryUnavailable):  # The auth filter meets the same error, and reports it.
        key = keys.find(text_of(wsgi_id))
        given = signature.encode("latin-1", "replace")
        if key is not None and hmac.compare_digest(login_signature(key.secret, challenge).encode(), given):
            return wsgi_of(key.secret)
    return ""


class _LogoutFile:
    """The LogoutList in DIR/etc/config.json. Every call checks the file, so that a logout takes effect at once."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._seen: tuple[int, int, int] | None = None
        self._logouts = LogoutList()
        self._problem = ""

    def current(self) -> LogoutList | None:
        """Returns None while the file is unreadable, because any session may then have ended."""
        try:
            status = os.stat(self._path)
            seen = status.st_ino, status.st_mtime_ns, status.st_size
            # An empty file counts as a missing one, because the message about a damaged one asks to empty it.
            if seen != self._seen and (content := self._path.read_bytes().strip()):
                entry = json.loads(content)["config"]["entries"].get(LOGOUTS_ENTRY, {})
                self._logouts, self._seen, self._problem = LogoutList.load(entry.get("value")), seen, ""
        except FileNotFoundError:
            pass  # Nothing has been stored yet, or the node is about to fetch the configuration again.
        except (OSError, ValueError, TypeError, KeyError) as error:
            if repr(error) != self._problem:
                self._problem = repr(error)
                _log.error("file=%s: cannot read the logouts, refusing the console's sessions: %r", self._path, error)
            return None
        return self._logouts
