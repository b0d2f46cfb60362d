"""A drive is added or replaced, and another one is lost: no request fails, and the change reports what it
waits for (doc/decisions/0027-joint-quorums.md)."""

import json
import time
from collections import Counter
from itertools import count

import pytest

from objstore.ring.reload import CHECK_INTERVAL_S
from tests.cluster.test_drives import PATIENCE_S, RINGS, change
from tests.support.cluster import Cluster, objstore, until

pytestmark = [pytest.mark.cluster, pytest.mark.long]

CONTAINERS = 12
OBJECTS = 60
LARGE = 1_100_000
"""More than the proxy sends in one piece."""


class Client:
    """Sends every kind of request. unexpected: counts the responses with a wrong status or body."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.objects: dict[str, bytes] = {}
        self.unexpected: Counter[tuple[str, int]] = Counter()
        self.requests = 0
        self._numbers = count()

    def fill(self) -> None:
        for number in range(CONTAINERS):
            self._expect("container PUT", 201, "PUT", f"/c{number}")
        for number in range(OBJECTS):
            self._put("PUT", _path(number), b"first %d" % number)

    def work(self) -> None:
        number = next(self._numbers)
        path, new, container = _path(number % OBJECTS), f"{_path(number)}-new", f"/c{number % CONTAINERS}"
        self._expect("POST", 202, "POST", path, headers={"X-Object-Meta-Round": str(number)})
        etag = self._expect("GET", 200, "GET", path, wanted=self.objects.get(path))[1].get("etag", "none")
        self._put("PUT If-Match", path, b"swapped %d" % number, {"If-Match": etag})
        self._expect("PUT If-None-Match", 412, "PUT", path, b"refused", {"If-None-Match": "*"})
        self._put("large PUT", new, bytes([number % 256]) * LARGE)
        names = sorted(each.split("/")[2] for each in self.objects if each.startswith(f"{container}/"))
        self._expect("listing", 200, "GET", container, wanted="".join(f"{name}\n" for name in names).encode())
        self._expect("DELETE", 204, "DELETE", new)
        self.objects.pop(new, None)
        self._expect("container POST", 204, "POST", container, headers={"X-Container-Meta-Round": str(number)})
        self._expect("container PUT", 201, "PUT", f"/short{number}")
        self._expect("container DELETE", 204, "DELETE", f"/short{number}")
        self._expect("account POST", 204, "POST", "", headers={"X-Account-Meta-Round": str(number)})
        self._expect("account listing", 200, "GET", "")

    def work_until(self, condition, what: str) -> None:
        until(lambda: self.work() or condition(), what, PATIENCE_S, poll_s=1)

    def read_all(self) -> None:
        for path, body in self.objects.items():
            self._expect("GET", 200, "GET", path, wanted=body)

    def _put(self, what, path, body, headers=None) -> None:
        if self._expect(what, 201, "PUT", path, body, headers)[0] == 201:
            self.objects[path] = body

    def _expect(self, what, status, method, path, body=b"", headers=None, wanted=None):
        found = self.cluster.request(method, path, body, headers or {})
        self.requests += 1
        if found[0] != status or wanted not in (None, found[2]):
            self.unexpected[what, found[0]] += 1
        return found


def _path(number: int) -> str:
    return f"/c{number % CONTAINERS}/o{number}"


def steps(cluster: Cluster) -> str:
    return json.loads(objstore("ring", "status", cluster.directory.root, "--json")[1])["steps"]


@pytest.mark.parametrize(
    ("words", "ending"),
    [
        (("add", "n1", "d2"), "the drive returns"),
        (("add", "n1", "d2"), "the drive is removed"),
        (("replace", "n1", "d1", "d2"), "the drive returns"),
    ],
    ids=["add-returns", "add-removed", "replace-returns"],
)
def test_no_request_fails_when_a_drive_is_lost_while_another_is_filled(tmp_path, words, ending):
    cluster = Cluster(tmp_path / "cluster", part_power=4).init()
    for kind in RINGS:
        cluster.configure(f"{kind}-replicator", "interval", 3, kind=kind)
    with cluster:
        client = Client(cluster)
        client.fill()
        lost, away = cluster.device_path("n2", "d1"), tmp_path / "away"
        until(lambda: len(list(cluster.directory.root.glob("nodes/*/d1/votes/[aco]*s"))) == 12, "all are marked")

        change(cluster, "drive", *words)
        lost.rename(away)
        # Every server has reloaded the rings by then, and the replicators have had passes with them.
        end_s = time.monotonic() + 3 * CHECK_INTERVAL_S
        client.work_until(lambda: time.monotonic() > end_s, "the new rings are in use")
        client.read_all()
        assert not client.unexpected, f"of {client.requests} requests"
        assert "unavailable: n2/d1 (bring it back" in steps(cluster)

        if ending == "the drive returns":
            away.rename(lost)
        else:
            change(cluster, "drive", "remove", "n2", "d1", "--lost")
        client.work_until(lambda: not steps(cluster), "the change is complete")
        client.read_all()
        assert not client.unexpected, f"of {client.requests} requests"
