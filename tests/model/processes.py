"""The driver for real processes: the clusters that `objstore up` creates, with their daemons, on loopback.

Their clocks are right, their days cannot pass, and a request can be held up only in its body.
"""

import http.client
import json
import random
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

from objstore.admin.users.owner import OWNER, set_owner_key
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from tests.model.driver import ACCOUNT, POLICIES, Hold, Response
from tests.model.outcome import Outcome, play
from tests.model.program import Program
from tests.model.runner import BUCKETS
from tests.model.spec.store import PART_BYTES_MIN
from tests.support import sites
from tests.support.cluster import Cluster, until
from tests.support.cluster_pair import KEYS
from tests.support.store_check import check_store, data_left, problems_in

_ROOT = Path(__file__).parents[2]
_PATIENCE_S = 300.0
_WAIT_S_MAX = 3.0
_LIFECYCLE_PASSES = 4
"""A key can need a marker, lose its versions, and then lose the marker."""
_INTERVALS_S = {"container": ("sharder", "mover", "copier", "updater"), "object": ("expirer", "updater")}


def run_on_processes(program: Program) -> Outcome:
    def cpu_s() -> float:
        return sum(sum(resource.getrusage(each)[:2]) for each in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))

    began_s, setup = cpu_s(), {name: value for name, value in program.setup.items() if name not in ("seed", "eager")}
    with tempfile.TemporaryDirectory(prefix="model-") as root, ExitStack() as stack:
        outcome = play(program, RealClusters(Path(root), stack, **setup))
    outcome.cpu_s = cpu_s() - began_s
    return outcome


class RealClusters:
    """A Driver. `stack` stops its clusters."""

    keys = KEYS

    def __init__(
        self, root: Path, stack: ExitStack, *, erasure: bool = False, encrypts: bool = False, small: bool = False
    ) -> None:
        self._root, self._stack, self._erasure, self._encrypts = root, stack, erasure, encrypts
        self._replicas = 1 if small else 3
        self._clusters: list[Cluster] = []
        self._frozen: list[int] = []
        self._down: dict[int, str] = {}
        self._emptied: set[int] = set()

    def _cluster(self, site: int) -> Cluster:
        while len(self._clusters) <= site:
            erasure = self._erasure and not self._clusters
            policies = [f"{POLICIES[0]}:{'2+2' if erasure else self._replicas}", f"{POLICIES[1]}:{self._replicas}"]
            root = self._root / str(len(self._clusters))
            options = {"part_power": 4, "reads_drives": True, "combines_daemons": True, "replicas": self._replicas}
            options["nodes"] = 1 if self._replicas == 1 else 4 + erasure
            cluster = Cluster(root, policies=policies, **options).init()
            set_owner_key(cluster.directory, KeyPair.chosen(KEYS[0], OWNER, KEYS[1]), "test")
            cluster.configure_cluster("storage-policy:1", "storage_classes", "COLD")
            cluster.configure("filter:s3api", "min_segment_size", PART_BYTES_MIN)
            cluster.configure("filter:encryption", "encrypt", "all" if self._encrypts else "requested")
            cluster.configure("container-copier", "poll_interval", 1, kind="container")
            for kind, daemons in _INTERVALS_S.items():
                for name in daemons:
                    cluster.configure(f"{kind}-{name}", "interval", 2, kind=kind)
            cluster.wait_for_slow_nodes()
            self._clusters.append(self._stack.enter_context(cluster))
            self._stack.callback(self.link, "up")
        return self._clusters[site]

    def host(self, site: int) -> str:
        return "{}:{}".format(*self._cluster(site).address)

    def request(
        self, site: int, method: str, target: str, headers: dict[str, str], body: bytes, hold: Hold | None = None
    ) -> Response:
        is_held = hold is not None and len(body) > 1
        with closing(http.client.HTTPConnection(*self._cluster(site).address, timeout=_PATIENCE_S)) as connection:
            connection.putrequest(method, target, skip_host=True, skip_accept_encoding=True)
            for name, value in {**headers, "content-length": str(len(body))}.items():
                connection.putheader(name, value)
            with suppress(BrokenPipeError, ConnectionResetError):  # The refusal may precede the body.
                connection.endheaders(body[: len(body) // 2])
            if is_held:
                hold.action()
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.send(body[len(body) // 2 :])
            answer = connection.getresponse()
            response = Response(answer.status, {k.lower(): v for k, v in answer.getheaders()}, answer.read())
        if hold is not None and not is_held:
            hold.action()
        return response

    # Time

    def now_s(self) -> float:
        return time.time()

    def wait(self, seconds: float) -> None:
        time.sleep(min(seconds, _WAIT_S_MAX))

    def clock_error_s(self) -> float:
        return 0.0

    def pass_days(self, days: None) -> None:
        """Runs the daemon with --once and a copy of each node's file, in which a day is a millisecond."""
        assert days is None, "real days cannot pass"
        for site, cluster in enumerate(self._clusters):
            self._recover(site)
            until(partial(_have_moves_ended, cluster), "the moves have ended", _PATIENCE_S, 2.0)
            copy = self._root / "short-days"
            shutil.rmtree(copy, ignore_errors=True)
            copy.mkdir()
            for entry in cluster.directory.root.iterdir():
                if entry.name == "etc":
                    shutil.copytree(entry, copy / "etc")
                else:
                    (copy / entry.name).symlink_to(entry)
            Cluster(copy).configure("container-lifecycle", "day_seconds", 0.001, kind="container")
            command = [sys.executable, "-m", "tests.support.rounds", copy]
            passes = "container-lifecycle\n" * _LIFECYCLE_PASSES
            done = subprocess.run(command, input=passes, cwd=_ROOT, capture_output=True, text=True, timeout=_PATIENCE_S)
            assert done.returncode == 0, done.stderr

    # The second cluster

    def link(self, state: str) -> None:
        """The daemons send everything that passes between the sites, so a cut freezes them."""
        if state == "cut" and not self._frozen:
            self._frozen = [pid for cluster in self._clusters for pid in cluster.freeze_daemons()]
        elif state != "cut" and self._frozen:
            self._clusters[0].thaw(self._frozen)
            self._frozen = []

    def pair(self) -> None:
        sites.pair(self._cluster(0), self._cluster(1))

    def fail_over(self, site: int) -> None:
        sites.switch("failover", self._cluster(site))
        until(
            lambda: self.site_status(1 - site)["role"] == "standby", "the other site has stepped down", _PATIENCE_S, 1
        )

    def site_status(self, site: int) -> dict:
        cluster = self._cluster(site)
        _, output, error = cluster.objstore("site", "status", cluster.directory.root, "--json")
        return json.loads(output) if output else {"role": "", "recovery_point_s": None, "error": error}

    # Changes that clients must not notice. Those that need the daemons are left out during a cut.

    def split(self, site: int, number: int) -> None:
        if not self._frozen and site not in self._down:
            sites.succeeds("config", "set", self._cluster(site), "container-sharder.shard_size=2")

    def grow(self, site: int, number: int) -> None:
        """The command refuses a change while another one is in progress."""
        if not self._frozen:
            self._recover(site)
            cluster = self._cluster(site)
            node = random.Random(number).choice(cluster.nodes)
            cluster.objstore("drive", "add", cluster.directory.root, node, f"e{number}", "--yes")

    def lose_drive(self, site: int, number: int) -> None:
        if not self._frozen:
            self._recover(site)
            cluster = self._cluster(site)
            with cluster.killed(node := random.Random(number).choice(cluster.nodes)):
                shutil.rmtree(cluster.device_path(node))
                cluster.device_path(node).mkdir()
            sites.succeeds("drive", "replace", cluster, node, "d1", "--yes")
            self._emptied.add(site)

    def kill(self, site: int, number: int) -> None:
        if not self._frozen:
            self._recover(site)
            self._down[site] = random.Random(number).choice(self._cluster(site).nodes)
            self._cluster(site).kill_node(self._down[site])

    def work(self, site: int, number: int) -> None:
        self.wait(random.Random(number).choice((0.0, 0.3, 3.0)))

    def move(self, site: int, start: Callable[[], None]) -> None:
        start()

    def _recover(self, site: int) -> None:
        cluster = self._cluster(site)
        if site in self._down:
            cluster.start_node(self._down.pop(site))
        if site in self._emptied:
            self._emptied.remove(site)
            until(lambda: not problems_in(check_store(cluster.directory.etc)), "the drive is refilled", _PATIENCE_S, 3)

    def problems(self) -> list[str]:
        self.link("up")
        found = []
        for site, cluster in enumerate(self._clusters):
            self._recover(site)

            def leftovers(etc: Path = cluster.directory.etc) -> list[str]:
                report = check_store(etc)
                return problems_in(report) + [f"data left in {use}: {n}" for use, n in data_left(report).items()]

            with suppress(AssertionError):
                until(lambda: not leftovers(), "no data is left", _PATIENCE_S, 3.0)
            found += leftovers()
            cluster.assert_no_traceback()
        return found


def _have_moves_ended(cluster: Cluster) -> bool:
    """Transitions wait while a bucket moves."""
    token = {"x-auth-token": cluster.token("cluster:admin")}
    responses = (cluster.raw_request("GET", f"/v1/{ACCOUNT}/{name}?bucket-move", headers=token) for name in BUCKETS)
    return all(status == 404 or (status == 200 and not json.loads(body)["move"]) for status, _, body in responses)
