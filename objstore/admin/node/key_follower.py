"""Fetches a cluster key that the node has missed (cluster/agent/key_catch_up.py) while its agent cannot.

That is the case before the node starts, when its servers would admit a node that was removed meanwhile, and after
`objstore node stop`, which leaves the proxy running.
"""

import logging
import os
from collections.abc import Callable
from dataclasses import replace

from objstore.admin.node.formation import in_child_process
from objstore.client.errors import ChannelError
from objstore.cluster.agent.client import connect, is_multi_node, key_catch_up_of
from objstore.cluster.agent.key_catch_up import TIMEOUT_S, RemovedMember
from objstore.cluster.agent.rpc import peer_of
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.trust.channel import exchange
from objstore.core.errors import DomainError
from objstore.runtime import green
from objstore.runtime.process.worker import Program, Worker

_POLL_S = 5.0
_log = logging.getLogger("objstore.agent")


def fetch_key_before_start(directory: ClusterDirectory, warn: Callable[[str], None]) -> int | None:
    """Returns EX_CONFIG if the node has been removed, and None if a stop was requested meanwhile.

    The supervisor must have no threads, so a child asks.
    """

    def run() -> int:
        try:
            key_catch_up_of(directory).fetch()
        except RemovedMember as error:
            warn(f"{directory.root}: {error}")
            return os.EX_CONFIG
        except (DomainError, OSError) as error:
            warn(f"warning: cannot confirm the cluster key: {error}")
        return 0

    return in_child_process(run) if is_multi_node(directory) else 0


def with_key_follower(program: Program, directory: ClusterDirectory) -> Program:
    """Returns a Program that also follows the key while the node's agent does not respond."""

    def run(worker: Worker) -> None:
        task = green.spawn(_follow, directory)
        try:
            program.run(worker)
        finally:
            task.kill()

    return replace(program, run=run)


def _follow(directory: ClusterDirectory) -> None:
    pool, logged = green.ThreadPool(1), ""
    while True:
        green.sleep(_POLL_S)
        try:
            pool.run(_fetch_without_agent, directory)
        except (DomainError, OSError) as error:
            if str(error) != logged:
                _log.error("cannot confirm the cluster key: %s", logged := str(error))


def _fetch_without_agent(directory: ClusterDirectory) -> None:
    try:
        exchange(peer_of(connect(directory).me), "GET", "/healthcheck", {}, b"", timeout_s=TIMEOUT_S)
    except ChannelError:
        key_catch_up_of(directory).fetch()
