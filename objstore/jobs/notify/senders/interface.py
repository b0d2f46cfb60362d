"""The contract of a target's client."""

from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol


class EventMessage(NamedTuple):
    """A message. `key` is BUCKET/KEY, and messages with the same key are sent in order."""

    key: str
    body: bytes
    content_type: str = "application/json"


class SendFailure(NamedTuple):
    """The reason why a message was not confirmed. With `is_rejected`, the target works but has refused this message."""

    reason: str
    is_rejected: bool = False


class EventSender(Protocol):
    """A client of one target, which connects when it is first used and again after a failure."""

    def send(self, messages: Sequence[EventMessage]) -> list[SendFailure | None]:
        """Returns None for each message that the target has confirmed, and the failure for each other one."""

    def close(self) -> None: ...


def all_or_none(
    messages: Sequence[EventMessage], send: Callable[[], object], disconnect: Callable[[], None]
) -> list[SendFailure | None]:
    """Calls `send`, and reports every message as failed if it raises."""
    try:
        send()
    except Exception as error:  # The boundary to a client library, whose exceptions have no common base.
        disconnect()
        return [SendFailure(f"{type(error).__name__}: {error}")] * len(messages)
    return [None] * len(messages)
