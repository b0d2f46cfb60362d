"""The records with which a proxy on this machine stages a body from its memory (core/wire/staging.py).

A body stays on its drive until the proxy confirms the record, or until its channel closes.
"""

from contextlib import ExitStack
from functools import partial

from objstore.core.errors import DomainError
from objstore.core.names import backend_path
from objstore.core.wire.staging import METHOD, StageRecord
from objstore.core.wire.write_batches import DECLINED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.write_channel import Commit, ReceivedRecord
from objstore.object.context import ObjectContext
from objstore.runtime import green
from objstore.runtime.shared_memory.memory_file import read_memory_file
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine

CHECK_S = 0.25
"""The time between two searches for the bodies that have been released."""
HOLD_S = 600.0
"""The longest time for which a body waits. Its write has ended long before."""


class StageRecords:
    """The bodies that one process has staged in this way. Only the hub's thread may use it.

    commit_others: Commits the batches that have other records.
    """

    def __init__(self, context: ObjectContext, commit_others: Commit) -> None:
        self._context = context
        self._commit_others = commit_others
        self._held: dict[ReceivedRecord, tuple[str, ExitStack]] = {}

    def commit(self, lane: str, records: list[ReceivedRecord]) -> None:
        """Implements Commit. A record of this kind is alone in its batch."""
        if len(records) == 1 and type(records[0].fields) is dict:
            self._stage(lane, records[0])
        else:
            self._commit_others(lane, records)

    def close(self) -> None:
        """Removes the released bodies. Another worker may still get a write that names one of the others."""
        self._remove([record for record in self._held if _is_released(record)])

    def _stage(self, lane: str, record: ReceivedRecord) -> None:
        context = self._context
        try:
            (device, policy, _), parsed = lane.split("/"), StageRecord.parse(record.fields)
            path = backend_path(f"/{device}{parsed.path}", 5, 5)
            address = context.address_for_change(path, context.policy_of(policy))
            engine = context.engine(address)
        except DomainError, KeyError, TypeError, ValueError:
            return
        record.method, removal = METHOD, ExitStack()
        try:
            record.status = context.threads.run(device, _write, engine, address, parsed, removal)
        except (DomainError, OSError) as error:
            record.status = status_of(error) or HTTPStatus.INTERNAL_SERVER_ERROR
        if record.status == HTTPStatus.CREATED:
            if not self._held:
                green.call_after(CHECK_S, partial(green.spawn, self._check))
            record.is_held, self._held[record] = True, (device, removal)

    def _check(self) -> None:
        released = [record for record in self._held if _is_released(record)]
        if len(released) < len(self._held):
            green.call_after(CHECK_S, partial(green.spawn, self._check))
        self._remove(released)

    def _remove(self, records: list[ReceivedRecord]) -> None:
        by_device: dict[str, ExitStack] = {}
        for record in records:
            device, removal = self._held.pop(record)
            by_device.setdefault(device, ExitStack()).push(removal)
            record.release()
        threads = self._context.threads
        for task in [green.spawn(threads.release, device, each.close) for device, each in by_device.items()]:
            task.join()


def _is_released(record: ReceivedRecord) -> bool:
    return record.is_confirmed or record.channel.is_closed or green.monotonic() - record.received_s > HOLD_S


def _write(engine: Engine, address: ObjectAddress, parsed: StageRecord, removal: ExitStack) -> int:
    """Runs in a thread of the drive, and returns the status. With 201, it leaves the staged body to `removal`."""
    staged = parsed.body
    memory = read_memory_file(parsed.memory, parsed.offset, staged.size)
    if memory is None:
        return DECLINED
    with ExitStack() as on_failure:
        writer = on_failure.enter_context(engine.stage(address, staged.size, staged.token))
        writer.write(memoryview(memory))
        if writer.crc32c != staged.crc:
            return HTTPStatus.UNPROCESSABLE_ENTITY
        writer.share()
        removal.push(on_failure.pop_all())
    return HTTPStatus.CREATED
