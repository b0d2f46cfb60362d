"""A cluster that a scenario damages and that rounds of daemon passes repair, with a record of acknowledged writes.

with started(directory) as scene:                   a new cluster without daemons
    scene.ledger.put("c", "o", b"x")
    ...                                             empty a drive or stop a node
    scene.heal()                                    run passes until the final check finds no problem
"""

import http.client
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Protocol

from objstore.cluster.local.servers import ServerFile, read_servers
from tests.support.cluster import PATIENCE_S, Cluster
from tests.support.final_check import Answer, FinalCheck, Problem
from tests.support.ledger import Ledger
from tests.support.lying_there import Copies, Disks, Place
from tests.support.proof import proven
from tests.support.rounds import Part, Reports, Rounds

ROUNDS_MAX = 12
"""One round repairs most damage. Damage that remains after this many rounds is permanent."""
HEAL_S = 90.0
"""The minimum time before heal() gives up. A container is reported to its account again after twice the time since its
last change (container/passes/update/daemon.py), and a fast machine finishes twelve rounds before that."""

SETTINGS = (
    ("proxy", "app:proxy-server", "error_suppression_interval", 1),
    # An update that is not accepted quickly is left to the updater, so there is no need to wait for a frozen server.
    ("object", "app:object-server", "container_update_timeout", 0.5),
    ("object", "object-auditor", "files_per_second", 0),
    # A frozen peer delays a pass by at most this time.
    ("object", "object-replicator", "http_timeout", 5),
    ("object", "object-reconstructor", "http_timeout", 5),
    ("container", "container-replicator", "node_timeout", 5),
    ("account", "account-replicator", "node_timeout", 5),
    # Counts that lost a race are reported again in the next rounds.
    ("container", "container-updater", "tell_again_after", 1),
)


class Site(Protocol):
    """The interface that a Scene needs from a cluster, wherever that runs."""

    def request(
        self, method: str, path: str, body: Any = None, headers: Any = None, *, query: str = ""
    ) -> tuple[int, dict[str, str], bytes]:
        """Sends an authorized request to the administrator's account. The path is unquoted; the query is sent as it
        is."""

    def ask_proxy(self, method: str, target: str) -> Answer:
        """Sends an authorized request. `target` is percent-encoded, relative to the account, and includes the query."""

    def ask_place(self, place: Place, method: str, path: str) -> Answer: ...

    def disks(self) -> Disks:
        """Returns the drives according to the current rings."""

    def rounds(self, nodes: Iterable[str] = ()) -> Rounds:
        """Returns the daemons of these nodes, or of all nodes."""

    def logs(self) -> str: ...


class OneDirectory:
    """The Site of a Cluster, whose nodes share a directory and the loopback interface."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.request = cluster.request
        self.logs = cluster.logs

    def ask_proxy(self, method: str, target: str) -> Answer:
        headers = {"X-Auth-Token": self.cluster.token()}
        return self.cluster.raw_request(method, f"/v1/AUTH_admin{target}", headers=headers)

    def ask_place(self, place: Place, method: str, path: str) -> Answer:
        return asked(self.cluster.directory.etc, place.address, method, path)

    def servers(self) -> list[ServerFile]:
        return read_servers(self.cluster.directory)

    def disks(self) -> Disks:
        return Disks(self.cluster.directory.etc, self.servers())

    def rounds(self, nodes: Iterable[str] = ()) -> Rounds:
        return Rounds([Part(self.cluster.directory.root, tuple(nodes))])


def prepared(directory: Path, **options: Any) -> Cluster:
    """Returns an initialized Cluster with the timeouts of SETTINGS, without starting it. options: As for Cluster."""
    made = Cluster(directory, part_power=4, **{"consistency": "available", **options}).init()
    for kind, section, key, value in SETTINGS:
        made.configure(section, key, value, kind=kind)
    return made


@contextmanager
def started(directory: Path, *settings: tuple[str, str, str, object], **options: Any) -> Iterator[Scene]:
    """Runs a Scene on a new cluster without daemons. settings: Additions to SETTINGS. options: As for Cluster."""
    cluster = prepared(directory, **options)
    for kind, section, key, value in settings:
        cluster.configure(section, key, value, kind=kind)
    cluster.start("--no-daemons")
    try:
        yield Scene(OneDirectory(cluster))
    finally:
        cluster.close()


def asked(etc: Path, address: tuple[str, int], method: str, path: str) -> Answer:
    """Sends one request to a storage server, with the cluster key in `etc`."""
    connection = http.client.HTTPConnection(*address, timeout=PATIENCE_S)
    try:
        connection.sock = proven(etc, address, PATIENCE_S)
        connection.request(method, path)
        answer = connection.getresponse()
        return answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read()
    finally:
        connection.close()


class Scene:
    """One cluster that is shared by one or more scenarios, each with its own containers."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.ledger = Ledger(site.request)

    def round(self, nodes: Iterable[str] = (), daemons: Iterable[str] = ()) -> Reports:
        """Runs one pass of each daemon, on all nodes concurrently. If some nodes are down, name the others."""
        with self.site.rounds(nodes) as rounds:
            return rounds.run(tuple(daemons))

    def problems(self) -> list[Problem]:
        site, ledger = self.site, self.ledger
        check = FinalCheck(site.disks(), site.ask_proxy, site.ask_place, joined=ledger.joined)
        return check.problems(ledger.expected)

    def heal(self, rounds: int = ROUNDS_MAX) -> int:
        """Runs rounds until the final check finds no problem, and returns their number."""
        give_up_s = time.monotonic() + HEAL_S
        number = 0
        with self.site.rounds() as running:
            while number < rounds or time.monotonic() < give_up_s:
                number += 1
                reports = running.run()
                problems = self.problems()
                if not problems:
                    return number
        text = "\n".join(map(str, problems[:30]))
        raise AssertionError(f"not whole after {number} rounds:\n{text}\n{reports}\n{self.site.logs()[-6000:]}")

    def copies(self, container: str, name: str) -> Copies:
        """Returns the replicas of an object."""
        disks = self.site.disks()
        digest = disks.cluster.secrets.digest("AUTH_admin", container, name).hex()
        found = [copies for copies in disks.objects(reads_bodies=False) if copies.hash == digest]
        assert len(found) == 1, f"{container}/{name}: {found}"
        return found[0]

    def homes(self, container: str, name: str = "") -> list[str]:
        """Returns the names of the primary nodes of an object, or of a container's database."""
        disks = self.site.disks()
        names = ("AUTH_admin", container, name) if name else ("AUTH_admin", container)
        ring = disks.object_rings[0] if name else disks.rings["container"]
        return [place.node for place in disks.homes(ring, ring.partition(disks.cluster.secrets.digest(*names)))]
