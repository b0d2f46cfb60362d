"""Builds the stores and runs the trials, each in a forked child, so that the same seed always gives the same run."""

import _strptime  # noqa: F401  (every run would import it)
import gc
import logging
import os
import pickle
import resource
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from tests.sim import host

host.install()

import eventlet  # noqa: E402  (objstore may be imported only now)
from greenlet import getcurrent  # noqa: E402

from objstore.core.policy import ErasureScheme  # noqa: E402
from objstore.runtime.config.factories import DAEMON_GROUP, FILTER_GROUP, installed  # noqa: E402
from objstore.storage.erasure.library import driver_of  # noqa: E402
from tests.damage import store  # noqa: E402
from tests.damage.cluster import SimulatedDirectory  # noqa: E402
from tests.damage.copies import copy_directory  # noqa: E402
from tests.damage.judge import Expectations  # noqa: E402
from tests.damage.layouts import LAYOUTS, Layout  # noqa: E402
from tests.damage.trial import Trial  # noqa: E402
from tests.damage.violations import Broken, Outcome, Violation  # noqa: E402
from tests.sim.disk import SimFs  # noqa: E402
from tests.sim.host import HOST  # noqa: E402

_CPU_S_MAX = 180
_FILTERS = """catch_errors gatekeeper healthcheck proxy_logging memcache s3api listing_formats metrics container_sync
bulk tempurl formpost ratelimit tempauth staticweb copy container_quotas account_quotas slo dlo versioned_writes symlink
keymaster encryption recon"""
_STOPPED_S = 10.0


class BuiltStore(NamedTuple):
    """place: Has the directories `store` and `earlier`. now_s: The simulated time at which the cluster was killed."""

    layout: Layout
    place: Path
    expected: Expectations
    now_s: float


def prepare() -> None:
    """Loads what every run needs, once."""
    driver_of(ErasureScheme(*LAYOUTS["2+2"].fragments))
    for group, names in ((FILTER_GROUP, _FILTERS.split()), (DAEMON_GROUP, installed().names(DAEMON_GROUP))):
        for name in names:
            installed().load(group, name)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    gc.collect()
    gc.freeze()
    gc.disable()


def build(layout: Layout, buckets: Sequence[str], place: Path) -> BuiltStore:
    def child() -> BuiltStore:
        _begin(0, place, None)
        root = place / "store"
        save_earlier = partial(copy_directory, root, place / "earlier")
        return BuiltStore(
            layout, place, store.build(SimulatedDirectory(root), layout, buckets, save_earlier), HOST.now_s
        )

    built, _ = _finish(*_fork(child))
    assert built is not None, "the store could not be built"
    return built


def run_trials(built: BuiltStore, trials: Iterable[dict[str, Any]], jobs: int, *, traces: bool) -> Iterator[Outcome]:
    """Yields the outcomes in order. trials: The fields of each Trial that `built` does not determine."""
    running: list[tuple[int, int, Path]] = []

    def finish_first() -> Outcome:
        pid, pipe, place = running.pop(0)
        outcome, cpu_s = _finish(pid, pipe)
        shutil.rmtree(place)
        outcome = outcome or Outcome(violations=[Violation(Broken.CRASH, "the run has ended without a result")])
        outcome.cpu_s = cpu_s
        return outcome

    for fields in trials:
        place = Path(tempfile.mkdtemp(dir=built.place))
        running.append((*_fork(partial(_run_trial, built, place / "store", fields, traces)), place))
        if len(running) == jobs:
            yield finish_first()
    while running:
        yield finish_first()


def _run_trial(built: BuiltStore, root: Path, fields: dict[str, Any], traces: bool) -> Outcome:
    trial = Trial(built.layout, root=root, earlier=built.place / "earlier", expected=built.expected, **fields)
    copy_directory(built.place / "store", root)
    _begin(trial.seed, root, trial.outcome.trace if traces else None)
    HOST.now_s = built.now_s + _STOPPED_S
    try:
        trial.run()
    except (Exception, host.Stuck, host.Ended, eventlet.Timeout) as error:
        trial.outcome.violations.append(Violation(Broken.CRASH, "".join(traceback.format_exception(error)[-6:])))
    trial.outcome.violations = [
        Violation(broken, text.replace(str(root), "DIR")) for broken, text in trial.outcome.violations
    ]
    return trial.outcome


class _Tracing(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        HOST.trace(f"log {record.levelname} {self.format(record)}")


def _begin(seed: int, root: Path, trace: list[str] | None) -> None:
    runner = getcurrent()  # Another thread may swallow the exception.
    signal.signal(signal.SIGPROF, lambda *_: runner.throw(host.Stuck(f"more than {_CPU_S_MAX} CPU-seconds")))
    signal.setitimer(signal.ITIMER_PROF, _CPU_S_MAX)
    HOST.begin(seed)
    SimFs.syncs_are_real = False  # No drive loses its power, so nothing needs to record what was synced.
    logger = logging.getLogger("objstore")
    logger.propagate = False
    logger.addHandler(_Tracing())
    logger.setLevel(logging.CRITICAL if trace is None else logging.INFO)
    if trace is not None:
        HOST.trace = lambda text: trace.append(f"{HOST.now_s:.5f} {text.replace(str(root), 'DIR')}")


def _fork(function: Callable[[], object]) -> tuple[int, int]:
    receiving, sending = os.pipe()
    sys.stdout.flush()
    if not (pid := os.fork()):
        try:
            result = pickle.dumps(function())
            with open(sending, "wb") as file:
                file.write(result)
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(sending)
    return pid, receiving


def _finish(pid: int, pipe: int) -> tuple[Any, float]:
    """Returns the child's result, or None if it has none, and its CPU time."""
    with open(pipe, "rb") as file:
        data = file.read()
    usage = os.wait4(pid, 0)[2]
    return pickle.loads(data) if data else None, usage.ru_utime + usage.ru_stime
