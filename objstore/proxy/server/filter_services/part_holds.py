"""The holds of one worker on the parts of the multipart objects that it is sending (core/wire/part_holds.py).

Downloads of one object share a hold. Holds are written in the background, and a failure never fails a download.
"""

import logging
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire import part_holds as wire
from objstore.core.wire.container_update import ContainerUpdate
from objstore.runtime import green
from objstore.runtime.clock import Clock

_log = logging.getLogger("objstore.uploads")


@dataclass(slots=True)
class _Hold:
    cancel: Callable[[], None] = lambda: None
    reader_count: int = 0
    ended: green.Future = field(default_factory=green.Future)


class PartHolds:
    """The worker's implementation of PartHoldService. `write` stores a row, and returns whether a quorum has it."""

    def __init__(self, write: Callable[[ContainerUpdate], bool], clock: Clock) -> None:
        self._write = write
        self._clock = clock
        self._holds: dict[str, _Hold] = {}
        self._free_names: list[str] = []
        self._last = ZERO

    def hold(self, account: str, container: str, part: str) -> Callable[[], None]:
        key = wire.upload_key(account, container, part)
        if key is None:
            return lambda: None
        hold = self._holds.get(key)
        if hold is None:
            hold = self._holds[key] = _Hold()
            hold.cancel = green.call_after(wire.FIRST_S, lambda: green.spawn(self._renew, key, hold.ended))
        hold.reader_count += 1

        def release() -> None:
            hold.reader_count -= 1
            if not hold.reader_count:
                del self._holds[key]
                hold.cancel()
                hold.ended.set()

        return release

    def _renew(self, key: str, ended: green.Future) -> None:
        """Keeps the row of a hold until its last download has ended, which also ends this green thread."""
        name = self._free_names.pop() if self._free_names else os.urandom(8).hex()
        while not ended.is_set:
            is_written = self._write(wire.hold(name, key, self._next_timestamp()))
            if not is_written:
                _log.warning("hold=%s: not stored; the download fails if its object is deleted meanwhile", name)
            with suppress(green.TimedOut):
                ended.wait(wire.RENEWAL_S)
        self._write(wire.release(name, self._next_timestamp()))
        self._free_names.append(name)

    def _next_timestamp(self) -> Timestamp:
        """Returns increasing timestamps, even if the clock is set back."""
        self._last = max(self._clock.now(), Timestamp(self._last.ticks + 1))
        return self._last
