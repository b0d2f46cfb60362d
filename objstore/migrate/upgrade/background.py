"""The process that follows the auditors until the store has all its checksums. It runs beside the servers.

The auditors of the databases would take weeks at their usual pace, so it runs further passes of theirs. Block checksums
need all objects to be read, which is left to the next cycle of the object auditors.
"""

import logging
import os
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from objstore.admin.node import daemons
from objstore.backend.daemon import audit_record
from objstore.backend.daemon.database_formats import WITHOUT_CHECKSUMS
from objstore.backend.daemon.pass_ import PassScope
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import drive_paths
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.local.upgrade_record import BLOCK_CHECKSUMS, DATABASE_CHECKSUMS, change_record, read_record
from objstore.cluster.status.upgrade import background_work
from objstore.migrate.upgrade.machine import ROLE
from objstore.runtime import green
from objstore.runtime.disk import presence
from objstore.runtime.process.priority import lower_priority
from objstore.runtime.process.worker import Program, Worker
from objstore.runtime.telemetry import logs

_AUDITORS = ("account-auditor", "container-auditor")
_PAUSE_FIRST_S, _PAUSE_MAX_S = 2.0, 3600.0
_log = logging.getLogger("objstore.upgrade")


def programs(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> list[Program]:
    """Returns the Program, or none if no work is left."""
    if not background_work(directory):
        return []
    return [Program(ROLE, "-", partial(_serve, directory, servers), runs_once=True)]


def _serve(directory: ClusterDirectory, servers: Sequence[ServerFile], worker: Worker) -> None:
    logs.log_to_file(directory.log_file(ROLE, "-"))
    lower_priority()
    green.patch_sockets()
    worker.ready()
    green.spawn(_exit_on_stop, worker)
    _follow(directory, servers)


def _exit_on_stop(worker: Worker) -> None:
    """An audit can be killed at any moment."""
    worker.wait_for_stop()
    os._exit(0)


def _follow(directory: ClusterDirectory, servers: Sequence[ServerFile]) -> None:
    auditors = [plan for server in servers for plan in daemons.plans([server], _AUDITORS)]
    # A replica can get the file of one that has no checksums yet, so a second round follows the first.
    rounds = [auditors, auditors]
    record, pause_s = read_record(directory.etc), _PAUSE_FIRST_S
    while record.background:
        green.sleep(pause_s)  # The servers may be starting.
        pause_s = min(2 * pause_s, _PAUSE_MAX_S)
        while DATABASE_CHECKSUMS in record.background and rounds:
            if unfinished := [plan for plan in rounds.pop() if not _adds_all_checksums(plan)]:
                rounds.append(unfinished)
                break
        since_s = min(record.consented_s, int(time.time()))  # The clock may have been fast during the upgrade.
        has_ended = {DATABASE_CHECKSUMS: not rounds, BLOCK_CHECKSUMS: _are_audited(servers, since_s)}
        left = tuple(each for each in record.background if not has_ended.get(each))
        record = change_record(directory.etc, partial(replace, background=left, consented_s=since_s))
    _log.info("the store has all its checksums")


def _adds_all_checksums(plan: daemons.DaemonPlan) -> bool:
    report = daemons.run_once(plan, PassScope(is_once=True), None)
    return report.is_complete and not report.counts.get(WITHOUT_CHECKSUMS)


def _are_audited(servers: Sequence[ServerFile], since_s: float) -> bool:
    drives = (drive for server in servers if server.role == "object-server" for drive in drive_paths(server))
    with suppress(OSError):
        folders = [folder for drive in drives for folder in presence.matching(drive, "objects*")]
        records = (audit_record.read_record(str(folder), time.time()) for folder in folders)
        return all(each is not None and (each.verified_s or 0) >= since_s for each in records)
    return False
