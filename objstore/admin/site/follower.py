"""Keeps a paired cluster in step with the other site. Every node with a proxy runs this, and one of them does the work.

That node holds a lease, which is its name in the report. It renews the lease by storing the report. Another node takes
over when the report has not changed for twice as long as the holder may work without a renewal.
"""

import json
import logging
import time
from contextlib import suppress
from dataclasses import replace
from typing import Any

from objstore.admin.site import channel
from objstore.admin.site.objects import SiteObjects
from objstore.admin.site.rounds import FAILURES, LeaseLost, SiteRounds
from objstore.admin.site.safeguards import ENCRYPTS_ALL, cluster_safeguards, take_over_encryption
from objstore.admin.site.status import describe
from objstore.admin.site.store import REPORT, SiteError, SiteReport, SiteStore, change_pairing, latest, read_pairing
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.status.site import SUMMARY_FILE
from objstore.runtime.config.site import ACTIVE, CHECK_INTERVAL_S, LEAVING, PAUSED, STANDBY, SitePairing
from objstore.runtime.config.site_roles import SiteRole, role_changes

_RENEWAL_S, _LEASE_S = 5.0, 30.0
_UNREACHED_NODE_S = 35.0
"""A node that misses a change of the configuration serves until its own lease ends (admin/node/config_lease.py)."""
_TICK_S, _HURRIED_TICK_S = 1.0, 0.2
_REST_S, _REST_PER_ITEM_S = 2.0, 0.05
"""The pause after a round without changes grows with the number of buckets, which bounds the cost at rest."""
_LISTED_MAX = 50
_AUTHOR = "the other site"
_log = logging.getLogger("objstore.site")


class SiteFollower:
    """The state between ticks. Its methods block."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._node = connect(directory).me.name if is_multi_node(directory) else "this machine"
        self._store = SiteStore(directory)
        self._rounds: SiteRounds | None = None
        self._report, self._etag, self._stored_s = SiteReport(), "", 0.0
        self._holds_lease, self._due_s, self._hurry_until_s = False, 0.0, 0.0
        self._problem = ""

    def close(self) -> None:
        self._store.close()

    def tick(self) -> float:
        """Does what is due, and returns the pause until the next call."""
        problem, pairing = "", SitePairing()
        try:
            pairing = read_pairing(self._directory)
            if (pairing.is_paired or pairing.role == LEAVING) and self._has_lease(pairing):
                pairing = self._leave(pairing) if pairing.role == LEAVING else self._follow(pairing)
        except (LeaseLost, *FAILURES) as error:
            # The outcome of a write may be unknown, so everything is read again.
            problem, self._rounds, self._holds_lease = str(error), None, False
        if problem != self._problem:
            _log.warning("%s", f"cannot follow the other site: {problem}" if problem else "following it again")
        self._problem = problem
        summary = describe(pairing, replace(self._report, problems=[*filter(None, [problem]), *self._report.problems]))
        with suppress(OSError):
            (partial := self._directory.run / f"{SUMMARY_FILE}.new").write_text(json.dumps(summary), encoding="utf-8")
            partial.replace(self._directory.run / SUMMARY_FILE)
        return _HURRIED_TICK_S if time.monotonic() < self._hurry_until_s else _TICK_S

    def _has_lease(self, pairing: SitePairing) -> bool:
        if self._holds_lease and self._report.pairing == pairing.id:
            return True
        content, etag = self._store.read(REPORT)
        if etag != self._etag:
            self._stored_s = time.monotonic()
        self._report, self._etag, self._rounds = SiteReport.parse(content, pairing.id), etag, None
        if self._report.node not in ("", self._node) and time.monotonic() < self._stored_s + 2 * _LEASE_S:
            return False
        self._save(node=self._node)
        self._holds_lease, self._due_s = True, 0.0
        return True

    def _keep_lease(self) -> None:
        if time.monotonic() > self._stored_s + _RENEWAL_S:
            try:
                self._save()
            except FAILURES as error:
                raise LeaseLost(str(error)) from None

    def _save(self, **changes: Any) -> None:
        report, began_s = replace(self._report, at_s=time.time(), **changes), time.monotonic()
        self._report, self._etag, self._stored_s = report, self._store.write_report(report, self._etag), began_s

    def _follow(self, pairing: SitePairing) -> SitePairing:
        self._keep_lease()
        rounds = self._rounds = self._rounds or SiteRounds(self._store, self._keep_lease)
        theirs, problems, known = None, [], rounds.their_digests.copy()
        hurries = time.time() < pairing.hurry_until_s
        try:
            reply = channel.call(pairing, {"do": "hello"}, 5.0)
            other, report = SiteRole(*reply["role"]), SiteReport.parse(reply["report"], pairing.id)
            pairing = self._take_role(pairing, other, report)
            rounds.fetch(pairing, report.shards)
            theirs = report
            self._note_contact(other, report)
            hurries |= reply.get("hurries", False)
        except SiteError as error:
            problems = [str(error)]
        hurries |= pairing.role == PAUSED or SiteRole.of(pairing, time.time()).wants_pause
        if hurries or known != rounds.their_digests:
            self._due_s, self._hurry_until_s = 0.0, time.monotonic() + _TICK_S
        if time.monotonic() >= self._due_s:
            self._run_round(rounds, pairing, theirs, problems)
        return pairing

    def _note_contact(self, other: SiteRole, theirs: SiteReport) -> None:
        if self._report.has_gone_back(theirs):
            _log.warning("this site has gone back to an earlier state; the other site sends what is missing here")
            self._save(restored_s=time.time(), received_s=None)
        self._report = self._report.after_contact(theirs, other.role, time.time())

    def _take_role(self, pairing: SitePairing, other: SiteRole, theirs: SiteReport) -> SitePairing:
        changes, quiet_s = role_changes(pairing, other, theirs.received_s), self._report.quiet_s
        is_delivered = quiet_s is not None and (theirs.received_s or 0.0) > quiet_s
        if pairing.role == STANDBY and pairing.diverged_s is not None and is_delivered and self._rounds is not None:
            # A bucket that the other site has deleted meanwhile must have been judged with the earlier time.
            changes |= {"diverged_s": None} if theirs.shards == self._rounds.digests else {}
        wait_s = _UNREACHED_NODE_S if is_multi_node(self._directory) else 2 * CHECK_INTERVAL_S
        if changes:
            if pairing.role == ACTIVE or changes.get("role") == ACTIVE:
                self._save(quiet_s=None)
            if "role" in changes:
                self._save(other_role=other.role)  # Status would otherwise find two standbys until the round ends.
                _log.warning("this site is now %s, because the other is %s", changes["role"], other.role)
            pairing, unreached = change_pairing(self._directory, pairing, _AUTHOR, **changes)
            wait_s, self._due_s = wait_s if unreached else 2 * CHECK_INTERVAL_S, 0.0
        if (pairing.role == ACTIVE) != (self._report.quiet_s is None):
            self._save(quiet_s=None if pairing.role == ACTIVE else time.time() + wait_s)
        return pairing

    def _run_round(
        self, rounds: SiteRounds, pairing: SitePairing, theirs: SiteReport | None, problems: list[str]
    ) -> None:
        if pairing.role == STANDBY and theirs is not None and ENCRYPTS_ALL in theirs.safeguards:
            # This precedes the round that creates the buckets, so no object arrives unencrypted.
            problems = [*problems, *self._encrypt_all()]
        last, began_s = self._report, time.time()
        refills = theirs is not None and theirs.restored_s != last.refilled_s
        result = rounds.run(pairing, is_first=not last.shards, refills=refills)
        for note in result.notes:
            _log.warning("%r", note)
        is_received = theirs is not None and theirs.refilled_s == last.restored_s and result.has_applied
        safeguards = [*cluster_safeguards(self._directory), *result.safeguards]
        offered, own = last.lacking if theirs is None else theirs.safeguards, set(safeguards)
        if ENCRYPTS_ALL in own and theirs is not None and ENCRYPTS_ALL not in offered and pairing.role != STANDBY:
            result.behind.insert(0, "the standby does not encrypt all objects yet")
        self._save(
            shards=rounds.digests.copy(),
            point_s=None if refills else result.point_s or last.point_s,
            received_s=latest(last.received_s, theirs.point_s if theirs and is_received else None),
            refilled_s=theirs.restored_s if theirs and refills and result.has_reached_all else last.refilled_s,
            behind=_first(result.behind),
            problems=_first([*problems, *result.problems]),
            notes=[*last.notes, *result.notes][-_LISTED_MAX:],
            safeguards=safeguards,
            lacking=[each for each in offered if each not in own][:_LISTED_MAX],
            backlog_s=result.backlog_s,
            measured_s=began_s,
        )
        rest_s = _REST_S + _REST_PER_ITEM_S * rounds.item_count
        self._due_s = time.monotonic() + (0.0 if result.has_changed else rest_s)

    def _encrypt_all(self) -> list[str]:
        """Returns the problems."""
        try:
            if take_over_encryption(self._directory, _AUTHOR):
                _log.warning("this site now encrypts all new objects, because the active site does")
        except FAILURES as error:
            return [f"this site stores unencrypted copies: {error}"]
        return []

    def _leave(self, pairing: SitePairing) -> SitePairing:
        SiteObjects(self._store).withdraw(self._keep_lease)
        unpaired = {"role": "", "secret": "", "until_s": 0.0, "diverged_s": None}
        return change_pairing(self._directory, pairing, _AUTHOR, **unpaired)[0]


def _first(lines: list[str]) -> list[str]:
    return lines if len(lines) <= _LISTED_MAX else [*lines[:_LISTED_MAX], f"and {len(lines) - _LISTED_MAX} more"]
