"""Requests to the supervisor of a cluster directory, with errors that suggest the next step."""

from collections.abc import Callable

from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.runtime.polling import polls
from objstore.runtime.process import control

_RELOAD_S, _POLL_S = 60.0, 0.1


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


def reload_and_wait(
    directory: ClusterDirectory, *, is_repair: bool = False, message: control.Message | None = None
) -> str:
    """Replaces all processes of a directory, if it is running. Returns why the old ones continue, or "".

    is_repair: The processes of an earlier reload may never become ready, so this one does not wait for them.
    message: A command that ends in a reload, to be sent in place of "reload".
    """
    try:
        # A program that refuses its files during the first start would stop the whole node.
        before = _status_when(directory, lambda status: is_repair or status["state"] != "starting")
        if before["state"] == "stopping":
            return ""
        old = _serving(before)
        reply = control.send_command(directory.run, message or {"do": "reload"}, _RELOAD_S)
        if not reply.get("ok"):
            return "" if reply.get("error") == "stopping" else str(reply.get("error"))
        after = _status_when(directory, lambda status: "reload_refusal" in status or not old & _serving(status))
    except control.NotRunning:
        return ""
    return str(after.get("reload_refusal", "the new processes do not start" if old & _serving(after) else ""))


def _status_when(directory: ClusterDirectory, is_awaited: Callable[[control.Message], bool]) -> control.Message:
    """Returns the first status that is awaited, or the last one before the deadline. Raises NotRunning."""
    for _ in polls(_RELOAD_S, _POLL_S):
        status = control.send_command(directory.run, {"do": "status"}, _RELOAD_S)
        if is_awaited(status):
            break
    return status


def _serving(status: control.Message) -> set[int]:
    return {row["pid"] for row in status["processes"] if row["state"] == "ready" and row["role"] != "supervisor"}
