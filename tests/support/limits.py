"""Error limiters without servers. The test controls when an unresponsive node responds again."""

from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.proxy.server.nodes.error_limit import ErrorLimiter
from objstore.runtime import green
from objstore.runtime.clock import SystemClock


def limiter(limit=10, interval_s=60.0, clock=None, answers=lambda _: True):
    """answers: Returns the result of probing an unresponsive node's address. It may block."""
    return ErrorLimiter(limit, interval_s, clock or SystemClock(), UnresponsiveServers(answers))


class Frozen:
    """A probe that blocks until thaw(). asked: The addresses that were probed, in order."""

    def __init__(self):
        self.asked = []
        self._thawed = green.Future()

    def __call__(self, address):
        self.asked.append(address)
        return self._thawed.wait()

    def thaw(self):
        self._thawed.set(True)
        settle()


def settle():
    """Lets every runnable green thread run."""
    for _ in range(3):
        green.sleep(0)
