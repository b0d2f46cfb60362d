"""The process that runs the remaining steps of ring changes under `objstore up` in a single-machine cluster.

In a multi-machine cluster, the ring coordinator's agent does this (admin/node/agent.py).
"""

import logging
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.admin.node.watchdog import spawn_watchdog
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.agent.distribution import ROUND_EVERY_S
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE
from objstore.cluster.rebalance.local_steps import LocalStepScheduler
from objstore.cluster.state.ring_manifest import read_manifest
from objstore.core.errors import DomainError
from objstore.runtime import green
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

ROLE = "steps"
_MOVING_PAUSE_S, _MOVING_SHARE = 1.0, 0.05
"""The shortest pause during a move, and the largest share of the time that the additional rounds may take."""
_log = logging.getLogger("objstore.steps")


def program(directory: ClusterDirectory) -> Program | None:
    """Returns the Program, or None if the directory is a node of a multi-machine cluster."""
    return None if is_multi_node(directory) else Program(ROLE, PROXY_NODE, partial(serve, directory))


def serve(directory: ClusterDirectory, worker: Worker) -> None:
    """Runs in the child process until the supervisor stops it.

    An interrupted step is applied either completely or not at all (cluster/rebalance/ring_store.py).
    """
    if not worker.is_guest:
        logs.log_to_file(directory.log_file(ROLE, worker.program.node))
    pool, steps = green.ThreadPool(1), LocalStepScheduler(directory, call_with_timeout)
    loop, watchdog = green.spawn(_run, pool, steps, directory.etc), spawn_watchdog()
    worker.ready()
    worker.wait_for_stop()
    for task in (loop, *([watchdog] if watchdog else [])):
        task.kill()


def _run(pool: green.ThreadPool, steps: LocalStepScheduler, etc: Path) -> None:
    last_logged = ""
    while True:
        began_s = green.monotonic()
        problem = _try_step(pool, steps)
        if problem and problem != last_logged:
            _log.error("cannot run the next step of the ring change: %s", problem)
        last_logged = problem
        green.sleep(pool.run(round_pause_s, etc, green.monotonic() - began_s))


def round_pause_s(etc: Path, round_s: float) -> float:
    """Returns the pause after a round that took `round_s`. It is short while old replicas wait to be released."""
    with suppress(DomainError, OSError):  # The round reports these.
        if (manifest := read_manifest(etc, Fs())) is not None and manifest.is_moving:
            return min(max(_MOVING_PAUSE_S, round_s / _MOVING_SHARE), ROUND_EVERY_S)
    return ROUND_EVERY_S


def _try_step(pool: green.ThreadPool, steps: LocalStepScheduler) -> str:
    """Runs the next step if it is due. Returns the error that prevented the check, or ""."""
    try:
        pool.run(steps.go_on)
        return ""
    except (DomainError, OSError, ConfigError) as error:
        return str(error)
    except Exception as error:  # A failed check must not end the loop; the next one may succeed.
        _log.exception("unexpected error")
        return repr(error)
