"""The errors of the client. Each message is one line, written for the user who ran the command."""

from objstore.core.errors import DomainError


class ClientError(Exception):
    """A failed operation. The message states what was requested and what happened."""


class RequestRefused(ClientError):
    """The cluster responded with an error status."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status


class ChannelError(DomainError):
    """A request to an agent or a storage server failed. The message names the peer and the cause."""


class Stopped(ClientError):
    """The command was interrupted. No new work starts, and requests in flight are aborted."""

    def __init__(self) -> None:
        super().__init__("interrupted")
