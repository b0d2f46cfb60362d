"""The work that a server's application does after its last request, before the process exits.

WSGI has no such event, and filters hide the application from its server. The application therefore registers the work
while it is being built.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

from objstore.runtime import green

Hook = Callable[[], object]

TIMEOUT_S = 1.0
"""The time for all hooks of a server, so that a hung drive does not delay its exit."""

_collected: ContextVar[list[Hook]] = ContextVar("shutdown hooks")


def register(hook: Hook) -> None:
    """Registers work that is optional, because a killed process omits it. Outside collecting(), this does nothing."""
    _collected.get([]).append(hook)


@contextmanager
def collecting() -> Iterator[list[Hook]]:
    """Provides the list of the hooks that are registered within the block."""
    hooks: list[Hook] = []
    token = _collected.set(hooks)
    try:
        yield hooks
    finally:
        _collected.reset(token)


def run(hooks: Iterable[Hook]) -> None:
    with suppress(green.TimedOut), green.deadline(TIMEOUT_S):
        for hook in hooks:
            hook()
