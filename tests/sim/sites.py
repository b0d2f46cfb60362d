"""The mix `sites`: two clusters replicate one bucket to each other, while clients change the same keys at both.

The container-copier, its client, the S3 route and the merge are the real ones. The clocks of the sites are up to ten
minutes apart, and faults strike within each site and between them. The seed selects the bucket's versioning, and
whether its rule is that of a pair of sites. The checks are:

    recovery point    Whenever a site reports one, the other site has every change that was acknowledged before it.
    no loss           Both sites end with every acknowledged version, or with a later write of an unversioned object.
    no resurrection   Neither ends with a version whose deletion was acknowledged, not even after a resync.
    convergence       Both end with the same current objects, versions and tags.
    silence           After that, no replica is sent and nothing is written.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from hashlib import md5
from itertools import product
from typing import Any
from xml.etree.ElementTree import fromstring

import eventlet

from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.bucket_replication.rules import Destination
from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.client.dial import Route
from objstore.jobs.copier import daemon, flow
from tests.sim.faults import Faults
from tests.sim.host import HOST
from tests.sim.network import CALM
from tests.sim.nodes import REPLICATORS
from tests.sim.site import ACCOUNT, BUCKET, SimSite
from tests.sim.world import SKEWS_S, World

_MODES = ("Enabled", "", "Enabled", "Suspended")
_KEYS = ("a", "b", "c")
_SITE_SKEWS_S = (0.0, 0.02, 30.0, -600.0, 600.0)
_CLIENTS, _STEPS, _FAULTS = 2, 12, 4
_PAUSES_S = (0.0, 0.01, 0.3, 1.5, 5.0)
_STREAMED_BYTES = 140_000
_DESTRUCTIVE = ("lent and lost", "bit flipped", "disk emptied", "ring changed", "records lost")
_ROUNDS, _ROUND_S, _QUIET_S = 25, 8.0, 12.0
_PUT, _DELETE, _REMOVE, _TAG = "put", "delete", "remove", "tag"


@dataclass(frozen=True)
class _Change:
    """An acknowledged change. `time` is its earliest timestamp, and `acknowledged_s` is on its site's fastest clock."""

    site: SimSite
    kind: str
    key: str
    version_id: str
    time: Timestamp
    etag: str
    acknowledged_s: float

    def __str__(self) -> str:
        return f"the {self.kind} of {self.key} {self.version_id} at {self.site.name} ({self.time.normal})"


class SitesScenario:
    """One run."""

    def __init__(self, world_with: Callable[..., World], start: Callable[[World], None], seed: int) -> None:
        self._mode, self._is_site = _MODES[seed % len(_MODES)], seed % 3 == 0
        ahead_s = HOST.random.choice(_SITE_SKEWS_S)
        first = world_with()
        second = world_with(skews_s=[ahead_s + each for each in SKEWS_S], beside=first)
        for world in (first, second):
            start(world)
        self._network = first.network
        Route.dial = lambda route, *address: first.network.dial(*address)
        daemon.ReplicaPlaces.signature = lambda *_: None  # It is made of real modification times.
        flow.BUSY_PAUSE_S, daemon.COORDINATE_S = 1.0, 4.0  # Polling would take most of a run's time.
        self._sites = SimSite("east", first), SimSite("west", second)
        self._changes: list[_Change] = []
        self._removals: set[tuple[str, str]] = set()
        """The versions whose deletion has been attempted."""
        self._confirmed: set[_Change] = set()
        self._problems: list[str] = []
        HOST.trace(f"versioning={self._mode!r} is_site={self._is_site} ahead_s={ahead_s}")

    def run(self) -> list[str]:
        """Returns the violations."""
        self._prepare()
        observer = eventlet.spawn(self._observe)
        tasks = [partial(self._talk, site, number) for site in self._sites for number in range(_CLIENTS)]
        clients = [eventlet.spawn(task) for task in tasks]
        for thread in [eventlet.spawn(task) for task in self._faults()]:
            thread.wait()
        self._network.weather = CALM  # It would slow the remaining requests for many minutes.
        for thread in clients:
            thread.wait()
        HOST.trace(f"heal; {len(self._confirmed)} of {len(self._changes)} changes were behind a recovery point")
        for site in self._sites:
            site.world.heal()
        observer.kill()
        for check in (self._catch_up, self._converge, self._rest):
            self._problems = self._problems or list(check())
        return self._problems

    def _other(self, site: SimSite) -> SimSite:
        return self._sites[site is self._sites[0]]

    def _prepare(self) -> None:
        versioning = f"<VersioningConfiguration><Status>{self._mode}</Status></VersioningConfiguration>".encode()
        for site in self._sites:
            assert site.s3("PUT", "").status == 200
            assert not self._mode or site.s3("PUT", "?versioning", versioning).status == 200
            self._put(site, _KEYS[0], f"{site.name} before the rule".encode())
        for site in self._sites:
            site.replicate_to(self._other(site), is_site=self._is_site)
            eventlet.spawn(site.run_copiers)
        eventlet.sleep(HOST.random.choice((0.0, 8.0, 8.0)))

    # Faults

    def _faults(self) -> Iterator[Callable[[], None]]:
        for site in self._sites:
            faults, other = Faults(site.world, lambda: None), self._other(site)
            faults.kinds = {name: fault for name, fault in faults.kinds.items() if name not in _DESTRUCTIVE}
            outwards = list(product(site.places, other.places))
            faults.kinds["sites cut"] = partial(faults.block, [*outwards, *product(other.places, site.places)])
            faults.kinds["sites cut one way"] = partial(faults.block, outwards)
            faults.kinds["copier killed"] = lambda site=site: HOST.random.choice(site.world.nodes[:2]).restart_daemons()
            faults.weights |= {"sites cut": 3, "copier killed": 3, "proxy killed": 3, "daemon pass": 2}
            yield partial(faults.run, _FAULTS, 3.0)

    # Clients

    def _talk(self, site: SimSite, number: int) -> None:
        chance = HOST.random
        for step in range(_STEPS):
            eventlet.sleep(chance.choice(_PAUSES_S))
            key, body = chance.choice(_KEYS), f"{site.name[0]}{number}.{step} ".encode()
            action = chance.choices((self._put, self._upload, self._delete, self._remove, self._tag), (6, 1, 2, 2, 2))[
                0
            ]
            action(site, key, body)

    def _put(self, site: SimSite, key: str, body: bytes) -> None:
        body, headers = body.ljust(_STREAMED_BYTES * (HOST.random.random() < 0.1)), {}
        if HOST.random.random() < 0.2 and (found := site.s3("HEAD", f"/{key}")) is not None and found.status == 200:
            headers["if-match"] = found.headers["etag"]
        self._change(site, _PUT, key, "PUT", "", body, md5(body).hexdigest(), headers)

    def _upload(self, site: SimSite, key: str, body: bytes) -> None:
        created = site.s3("POST", f"/{key}?uploads")
        if created is not None and created.status == 200:
            upload = f"?uploadId={fromstring(created.body).findtext('{*}UploadId')}"
            site.s3("PUT", f"/{key}{upload}&partNumber=1", body)
            part = f"<Part><PartNumber>1</PartNumber><ETag>{md5(body).hexdigest()}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
            self._change(site, _PUT, key, "POST", upload, document, f"{md5(md5(body).digest()).hexdigest()}-1")

    def _delete(self, site: SimSite, key: str, body: bytes) -> None:
        self._change(site, _DELETE, key, "DELETE")

    def _remove(self, site: SimSite, key: str, body: bytes) -> None:
        """Deletes a version that either site has acknowledged, and that this one may not have yet."""
        if self._mode == "Enabled" and (ids := self._ids(key)):
            self._removals.add((key, version_id := HOST.random.choice(ids[-3:])))
            self._change(site, _REMOVE, key, "DELETE", f"?versionId={version_id}")

    def _tag(self, site: SimSite, key: str, body: bytes) -> None:
        tag = f"<Tagging><TagSet><Tag><Key>by</Key><Value>{body.decode().strip()}</Value></Tag></TagSet></Tagging>"
        self._change(site, _TAG, key, "PUT", "?tagging", tag.encode())

    def _ids(self, key: str) -> list[str]:
        return [each.version_id for each in self._changes if each.key == key and each.kind in (_PUT, _DELETE)]

    def _change(
        self, site: SimSite, kind: str, key: str, method: str, query: str = "", body: bytes = b"", etag: str = "",
        headers: Any = (),
    ) -> None:  # fmt: skip
        stamps: list[Timestamp] = []
        earliest_s = site.earliest_clock_s()
        answer = site.s3(method, f"/{key}{query}", body, headers, stamps)
        if kind == _REMOVE and not stamps and float(query.partition("=")[2]) > earliest_s:
            return  # An absent version whose id is ahead of the clock gets no tombstone (decision 74).
        if answer is not None and answer.status in (200, 204) and b"<Error>" not in answer.body:
            version_id, time = answer.headers.get("x-amz-version-id", "null"), Timestamp(min(stamps or [ZERO]).ticks)
            self._changes.append(_Change(site, kind, key, version_id, time, etag, site.latest_clock_s()))

    # Checks

    def _lack(self, site: SimSite, change: _Change) -> str | None:
        """Returns how a site contradicts an acknowledged change, '' if it does not, or None if it cannot be read."""
        read = site.source(lambda source: [source.version(change.key, change.version_id)])
        if read is None:
            return None
        found = read[0]
        is_there = found is not None and found.kind is not VersionKind.REMOVAL
        if change.kind == _REMOVE:
            return f"{site.name} has a deleted version: {change}" if is_there else ""
        if change.version_id == "null":
            is_kept = found is not None and (found.time >= change.time or change.kind == _TAG)
        elif is_there:
            is_kept = change.kind == _TAG or found.etag == change.etag
        else:
            is_kept = change.kind == _TAG or (change.key, change.version_id) in self._removals
        return "" if is_kept else f"{site.name} lacks {change}; it has {found and (found.kind, found.time, found.etag)}"

    def _point_s(self, site: SimSite) -> float:
        """Checks the site's recovery point, and returns it."""
        statuses = site.replication(lambda replication: replication.status(ACCOUNT, BUCKET))
        point_s = (statuses and statuses[0].recovery_point_s) or 0.0
        HOST.trace(f"status of {site.name}: {statuses}")
        for change in [each for each in self._changes if each.site is site and each not in self._confirmed]:
            if change.acknowledged_s < point_s and (lack := self._lack(self._other(site), change)) is not None:
                self._confirmed.add(change)
                self._problems += [f"the recovery point {point_s:.5f} is wrong: {lack}"] if lack else []
        return point_s

    def _observe(self) -> None:
        while True:
            eventlet.sleep(HOST.random.uniform(0.5, 4.0))
            self._point_s(HOST.random.choice(self._sites))

    def _wait_for_points(self, repairs_first: bool) -> Iterator[str]:
        """Repairs both sites until their recovery points have passed the present. Yields a violation if they do not."""
        goals = {site: site.latest_clock_s() for site in self._sites}
        for number in range(_ROUNDS):
            if number % 4 == (0 if repairs_first else 3):
                for name, site in product(("object-updater", *REPLICATORS), self._sites):
                    for node in site.world.nodes:
                        node.run_pass(name)
            eventlet.sleep(_ROUND_S)
            if all([self._point_s(site) > goal_s for site, goal_s in goals.items()]):
                yield from self._problems
                return
        yield "the recovery point of a healed site does not advance"

    def _catch_up(self, *, repairs_first: bool = True) -> Iterator[str]:
        yield from self._wait_for_points(repairs_first)
        yield from self._contradictions()

    def _contradictions(self) -> Iterator[str]:
        for site, change in product(self._sites, self._changes):
            if (lack := self._lack(site, change)) != "":
                yield lack or f"{site.name} cannot be read although it has healed"

    def _converge(self) -> Iterator[str]:
        """A write that has failed can leave a version that no row announces, so convergence needs a comparison."""
        for site in self._sites:
            site.replication(lambda replication: replication.resync(ACCOUNT, BUCKET, Destination("peer", BUCKET)))
        yield from self._catch_up(repairs_first=False)
        for key in _KEYS:
            east, west = (self._state(site, key) for site in self._sites)
            if east != west:
                yield f"the sites differ in {key}:\n{east}\n{west}"

    def _state(self, site: SimSite, key: str) -> object:
        versions: list[ObjectVersion] = site.source(lambda source: source.versions(key))
        current = site.s3("GET", f"/{key}")
        body = current.body[:30] if current.status == 200 else current.status
        if current.status == 200 and not (versions and current.headers["etag"].strip('"') == versions[-1].etag):
            return f"{site.name} does not show its newest version, but {body!r}"
        return body, [(each.id, each.time, each.kind.value, each.etag, each.tags.value) for each in versions]

    def _rest(self) -> Iterator[str]:
        before = [(site.request_count, site.write_count) for site in self._sites]
        eventlet.sleep(_QUIET_S)
        if (after := [(site.request_count, site.write_count) for site in self._sites]) != before:
            yield f"the sites are not silent at rest: their requests and writes went from {before} to {after}"
        if not (all(site.request_count for site in self._sites) and len(self._changes) > len(self._sites)):
            yield "nothing was checked: no change was acknowledged or sent"
