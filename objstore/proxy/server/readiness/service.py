"""The proxy's Readiness service, which the healthcheck filter queries for anonymous clients.

All requests of a worker share one survey of the drives, and its result is reused for a while. The load on the storage
servers therefore does not depend on how often clients ask. A positive result is returned as soon as enough drives have
responded, so one frozen node does not make a probe with a short timeout fail.
"""

from collections.abc import Mapping, Set
from functools import partial

from objstore.backend.consistency.fault_tolerance import fewest_available
from objstore.backend.consistency.quorum import (
    fragment_read_quorum,
    fragment_write_quorum,
    quorum_size,
    required_replicas,
)
from objstore.core.policy import Policy
from objstore.core.wire.probe import DriveSpace, Staleness
from objstore.http.wsgi.readiness import DriveState, ReadinessQuestion
from objstore.proxy.server.readiness.coverage import is_covered
from objstore.proxy.server.readiness.survey import DEADLINE_S, DriveSurvey, RingSurvey
from objstore.proxy.server.readiness.tolerance import SurveyedTolerance
from objstore.proxy.server.services import Services
from objstore.ring.local import served_devices
from objstore.ring.model import Ring
from objstore.runtime import green
from objstore.runtime.concurrency.single_flight import SingleFlight
from objstore.runtime.net.interfaces import local_addresses
from objstore.runtime.net.listen import format_address

CACHE_S = 1.0
PROBES_PER_S = 100
"""In a large cluster a survey is reused for longer, so that a worker's average rate stays below this."""
_EVALUATE_AT_S = (0.2, 0.6, DEADLINE_S + 0.5)
"""The ages at which a survey that has not ended is evaluated. Kubernetes waits 1 s for a probe by default."""
_SCRAPE_WAIT_S = 0.5
"""A scrape of the metrics waits this long for a survey, and otherwise reports the previous one."""
_ABSENT = ".readiness"


class ClusterReadiness:
    def __init__(self, services: Services) -> None:
        self._services = services
        self._survey: DriveSurvey | None = None
        self._verdicts: dict[ReadinessQuestion, bool] = {}
        self._flights: SingleFlight[bool] = SingleFlight()
        self._scans: dict[tuple[str, ReadinessQuestion], tuple[Ring, Set[int], bool]] = {}
        self._problem = ""
        self._full_survey: DriveSurvey | None = None
        self._tolerance = SurveyedTolerance(services.cluster.policies)
        self._tolerated: dict[str, dict[str, int]] = {}

    def _current_survey(self) -> DriveSurvey:
        if self._survey is None or _has_expired(self._survey):
            rings = self._rings({"object": self._services.cluster.policies.default})
            self._survey, self._verdicts = DriveSurvey(self._services.caller, rings, self._survey), {}
            green.spawn(self._survey.run)
        return self._survey

    def is_ready(self, question: ReadinessQuestion) -> bool:
        survey = self._current_survey()
        verdicts = self._verdicts
        if question not in verdicts:
            verdicts[question] = self._flights.run(question.name, partial(self._decide, survey, question))
        return verdicts[question]

    def quorum(self, question: ReadinessQuestion) -> int:
        policy = self._services.cluster.policies.default
        if policy.erasure is not None:
            is_read = question is ReadinessQuestion.READ
            return fragment_read_quorum(policy.erasure) if is_read else fragment_write_quorum(policy.erasure)
        place = self._services.object_place(policy.index, *[_ABSENT] * 3)
        if question is ReadinessQuestion.READ and not place.settings.is_strong:
            return 1
        return required_replicas(len(place.primaries), is_strong=place.settings.is_strong)

    def drives(self) -> list[DriveState]:
        survey = self._current_survey()
        survey.wait(_EVALUATE_AT_S[-1])
        found, states = survey.rings["object"], []
        for each in found.drives:
            if each.id in found.skipped and each.id not in found.turns:
                continue  # No survey has reached this drive yet.
            space, server = DriveSpace.of(found.responses.get(each.id, {})), format_address((each.ip, each.port))
            usable = each.id in found.readable, each.id in found.writable
            states.append(DriveState(server, each.device, *usable, space.free_bytes if space else 0))
        return states

    def tolerated_failures(self) -> Mapping[str, Mapping[str, int]]:
        if self._full_survey is None or _has_expired(self._full_survey):
            self._evaluate_full_survey()
            policies = {policy.ring_name: policy for policy in self._services.cluster.policies}
            self._full_survey = DriveSurvey(self._services.caller, self._rings(policies), self._full_survey)
            green.spawn(self._full_survey.run)
        self._full_survey.wait(_SCRAPE_WAIT_S)
        self._evaluate_full_survey()
        return self._tolerated

    def _evaluate_full_survey(self) -> None:
        if self._full_survey is not None and self._full_survey.ended_s is not None:
            found = self._tolerance.by_policy(self._full_survey.rings)
            self._tolerated = {name: counts._asdict() for name, counts in found.items()}

    def _rings(self, policies: Mapping[str, Policy]) -> dict[str, RingSurvey]:
        """Returns empty surveys of the database rings and of some policies' rings, which get the given names."""
        services = self._services
        places = {
            "account": services.account_place(_ABSENT),
            "container": services.container_place(_ABSENT, _ABSENT),
            **{name: services.object_place(each.index, *[_ABSENT] * 3) for name, each in policies.items()},
        }
        return {name: RingSurvey(place.ring, place.settings.is_strong) for name, place in places.items()}

    def _decide(self, survey: DriveSurvey, question: ReadinessQuestion) -> bool:
        lacking: list[str] = []
        for age_s in _EVALUATE_AT_S:
            survey.wait(age_s)
            has_ended = survey.ended_s is not None
            lacking = [name for name, found in survey.rings.items() if not self._has_quorum(name, found, question)]
            if has_ended or not lacking:
                break
        if question is ReadinessQuestion.WRITE:
            self._log_change(survey, lacking)
        return not lacking

    def _has_quorum(self, name: str, found: RingSurvey, question: ReadinessQuestion) -> bool:
        """Scans a ring, unless it was last scanned with the same drives."""
        is_write = question is not ReadinessQuestion.READ
        usable = frozenset(found.writable if is_write else found.readable)
        if question is ReadinessQuestion.WRITE_WITHOUT_THIS_NODE:
            usable -= _local_ids(found) | found.stale(*Staleness)
        known = self._scans.get((name, question))
        if known is None or known[0] is not found.ring or known[1] != usable:
            known = self._scans[name, question] = found.ring, usable, self._scan(name, found, usable, question)
        return known[2]

    def _scan(self, name: str, found: RingSurvey, usable: Set[int], question: ReadinessQuestion) -> bool:
        policies, is_write = self._services.cluster.policies, question is not ReadinessQuestion.READ
        if name == "object" and policies.default.erasure is not None:
            needed = self.quorum(question)
        elif name != "object" and policies.has_erasure_coding and found.is_strong and not is_write:
            needed = quorum_size(len(found.ring.rows))
        else:
            return is_covered(found.ring, usable, is_strong=found.is_strong, is_write=is_write, pause=green.sleep)
        failed = {device.id for device in found.drives} - usable
        return not failed or fewest_available(found.ring, failed) >= needed

    def _log_change(self, survey: DriveSurvey, lacking: list[str]) -> None:
        """Logs the cause, which the response does not reveal."""
        rings = survey.rings
        problem = " ".join(f"{name}={len(rings[name].writable)}/{rings[name].ring.device_count}" for name in lacking)
        if problem and problem != self._problem:
            self._services.logger.warning("not ready: too few drives are writable for a quorum: %s", problem)
        elif self._problem and not problem:
            self._services.logger.info("ready: every partition has a write quorum")
        self._problem = problem


def _has_expired(survey: DriveSurvey) -> bool:
    probe_count = sum(found.probe_count for found in survey.rings.values())
    return survey.ended_s is not None and green.monotonic() - survey.ended_s > max(CACHE_S, probe_count / PROBES_PER_S)


def _local_ids(found: RingSurvey) -> set[int]:
    addresses = local_addresses()
    ports = {device.port for device in found.drives}
    return {device.id for port in ports for device in served_devices(found.ring, addresses, port).values()}
