"""Several programs in one process, which saves the memory that each forked process copies from its parent.

The first program is the host. It names the process and sets its log file and priority. The others are its guests. Each
program runs in a green thread, and starts when the previous one is ready. If one of them fails, the process ends, and
the supervisor restarts them all.

A guest may belong to another node than the host. The supervisor stops such a guest by replacing the process with one
that runs only the other programs, so they must tolerate a restart at any time, and must not listen on an address.
"""

from collections.abc import Sequence
from dataclasses import replace

from objstore.runtime import green
from objstore.runtime.process.worker import Program, Worker


def combined(programs: Sequence[Program]) -> Program:
    """Returns a Program that runs the given ones. They must not block the event loop."""
    assert all(program.node == programs[0].node or not program.addresses for program in programs), programs
    if len(programs) == 1:
        return programs[0]
    addresses = tuple(address for program in programs for address in program.addresses)
    return replace(programs[0], run=_run, addresses=addresses, parts=tuple(programs))


class _PartWorker(Worker):
    """The view that one of the programs has of its supervisor.

    It puts None in `events` when the program is ready and again when it has stopped, or the exception that ended it.
    """

    def __init__(self, program: Program, process: Worker, events: green.Queue, stop: green.Future) -> None:
        sockets = {address: process.sockets[address] for address in program.addresses}
        super().__init__(program, sockets, process.grace_s, -1, is_guest=program.name != process.program.name)
        self._events = events
        self._stop = stop

    def ready(self) -> None:
        self._events.put(None)

    def wait_for_stop(self) -> None:
        self._stop.wait()

    def run(self) -> None:
        try:
            self.program.run(self)
            if not self._stop.is_set:
                raise RuntimeError(f"{self.program} ended before it was asked to stop")
        except BaseException as error:  # The main green thread raises it again.
            self._events.put(error)
        else:
            self._events.put(None)


def _run(process: Worker) -> None:
    green.patch_sockets()
    programs, events, stop = process.program.parts, green.Queue(), green.Future()

    def await_event() -> None:
        if (error := events.get()) is not None:
            raise error

    def forward_stop() -> None:
        process.wait_for_stop()
        stop.set()

    for program in programs:
        green.spawn(_PartWorker(program, process, events, stop).run)
        await_event()
    process.ready()
    green.spawn(forward_stop)
    for _ in programs:
        await_event()
