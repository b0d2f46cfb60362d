"""Requests to the supervisor of a cluster directory, with errors that suggest the next step."""

from __future__ import annotations

from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.runtime.process import control


class SupervisorRequestFailed(DomainError):
    """The supervisor is not running, or it refused the request."""


def request_supervisor(directory: ClusterDirectory, message: control.Message) -> control.Message:
    """Sends a message and returns the supervisor's response. Raises SupervisorRequestFailed."""
    try:
        reply = control.send_command(directory.run, message)
    except control.NotRunning:
        raise SupervisorRequestFailed(
            f"{directory.root}: not running; start it with: objstore up {directory.root}"
        ) from None
    if not reply.get("ok"):
        raise SupervisorRequestFailed(f"{directory.root}: {reply.get('error')}")
    return reply
