"""The driver for the simulator (tests/sim). Import it only after tests.sim.host.install()."""

import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import eventlet
import eventlet.event

from objstore.admin.site.follower import SiteFollower
from objstore.admin.site.operations import site_status
from objstore.core.policy import ErasureScheme
from objstore.http.client.dial import Route
from objstore.jobs.copier import daemon as copier
from objstore.jobs.copier import flow
from objstore.proxy.server.app import ProxyApp
from tests.model import simulated_pair
from tests.model.driver import DAY_S, Hold, Response
from tests.model.simulated_cluster import KEYS, PORT, SimCluster
from tests.model.simulated_pair import SimDirectory
from tests.sim import host
from tests.sim import world as simulated_world
from tests.sim.host import EPOCH_S, HOST, Process, current_process
from tests.sim.nodes import COPIER, MOVER, SERVER_SETTINGS, Node
from tests.sim.world import SEGMENT_BYTES, World
from tests.support.storage_nodes import ProxyClient

SCHEME = ErasureScheme(2, 2, segment_size=SEGMENT_BYTES)
_COPIER_SETTINGS = {"poll_interval": "5", "compare_interval": "0", "interval": "5"}
"""No periodic comparison runs, because it would hide a change that the daemon has missed."""
_LATER_EACH_DAY_S = 700.0
"""More than any two clocks differ, so that a period of whole days ends between two steps."""
_TRICKLE_S, _PATIENCE_S = 15.0, 1500.0
_FOLLOWER_REST_S = 20.0


class SimulatedClusters:
    """A Driver. eager: Replication also works between the runner's waits for it. errors: Unexpected exceptions."""

    keys = KEYS

    def __init__(
        self, root: Path, errors: list[str], *, erasure: bool = False, encrypts: bool = False, eager: bool = False,
        small: bool = False,
    ) -> None:  # fmt: skip
        self._world = partial(World, root, 2, (0.0,), is_small=small)
        self._scheme, self._encrypts, self._is_eager, self._errors = (
            SCHEME if erasure else None,
            encrypts,
            eager,
            errors,
        )
        self.clusters: list[SimCluster] = []
        self._directories: list[SimDirectory] = []
        self._links: list[Process] = []
        self._link_state, self._is_paired = "cut", False
        self._held: tuple[Process, list[int], Callable[[], None]] | None = None
        self._depth = 0
        simulated_world.PART_POWER = 2  # The daemons and the check work on each partition.
        host.SECONDS_AT_MOST = 1000 * DAY_S
        SERVER_SETTINGS["container"]["report_interval"] = "30"
        copier.ReplicaPlaces.signature = lambda *_: None  # It is made of real modification times.
        flow.BUSY_PAUSE_S, copier.COORDINATE_S = 2.0, 6.0  # Polling would take most of a run's time.
        simulated_pair.install(self._request_of_site)
        self._hold_internal_writes()

    def _cluster(self, site: int) -> SimCluster:
        while len(self.clusters) <= site:
            first = self.clusters[0].world if self.clusters else None
            world = self._world(None if first else self._scheme, first)
            Route.dial = lambda route, *address, network=world.network: network.dial(*address)

            def directory(etc: Path, world: World = world) -> SimDirectory:
                return SimDirectory(etc, tuple(world.directories.values()))

            cluster = SimCluster(
                world, encrypts=self._encrypts, guard=lambda app, etc: simulated_pair.guarded(app, directory(etc))
            )
            self.clusters.append(cluster)
            self._directories.append(directory(world.nodes[0].swift_dir))
        return self.clusters[site]

    # Requests

    def host(self, site: int) -> str:
        return f"{self._cluster(site).address}:{PORT}"

    def request(
        self, site: int, method: str, target: str, headers: dict[str, str], body: bytes, hold: Hold | None = None
    ) -> Response:
        proxy = HOST.random.choice(self._cluster(site).world.proxies)
        path, _, query = target.partition("?")
        reached, released = eventlet.event.Event(), eventlet.event.Event()
        reach = lambda: reached.ready() or reached.send()  # noqa: E731
        stream = _Body(body, reach, released) if hold and not hold.point else _Body(body)
        if hold and hold.point:
            self._held = proxy.process, [hold.point], lambda: (reach(), released.wait())

        def send() -> Response:
            environ = {"wsgi.input": stream, "objstore.raw_target": target}
            try:
                with eventlet.Timeout(_PATIENCE_S):
                    call = ProxyClient(proxy.app).request
                    answer = proxy.process.run(
                        call, method, unquote(path, "latin-1"), headers, body, query, None, environ
                    )
            finally:
                reach()
            return Response(answer.status, {name.lower(): value for name, value in answer.headers.items()}, answer.body)

        HOST.trace(f"client {proxy.name} {method} {target}")
        if hold is None:
            response = send()
        else:
            sending = eventlet.spawn(send)
            reached.wait()
            self._held, self._depth = None, self._depth + 1
            hold.action()
            self._depth -= 1
            released.send()
            response = sending.wait()
        HOST.trace(f"client {proxy.name} {method} {target}: {response.status}")
        return response

    def _request_of_site(self, address: str, *request: Any) -> Response:
        return self.request([each.address for each in self.clusters].index(address), *request)

    def _hold_internal_writes(self) -> None:
        call = ProxyApp.__call__

        def holding(app: ProxyApp, environ: dict[str, Any], start_response: Any) -> Any:
            if self._held and self._held[0] is current_process() and environ["REQUEST_METHOD"] not in ("GET", "HEAD"):
                _, remaining, pause = self._held
                remaining[0] -= 1
                if not remaining[0]:
                    pause()
            return call(app, environ, start_response)

        ProxyApp.__call__ = holding

    # Time

    def now_s(self) -> float:
        return EPOCH_S + HOST.now_s

    def wait(self, seconds: float) -> None:
        eventlet.sleep(seconds)

    def clock_error_s(self) -> float:
        return max((each.clock_error_s for each in self.clusters), default=0.0)

    def pass_days(self, days: int) -> None:
        state = self._link_state
        for cluster in self.clusters:
            cluster.finish_moves()
        self.link("cut")
        eventlet.sleep(days * DAY_S + _LATER_EACH_DAY_S)
        for cluster in self.clusters:
            cluster.catch_up()
        if state != "cut":
            self.link("hurried")  # Lifecycle rules wait for replication.
            eventlet.sleep(4.0)
        for cluster in self.clusters:
            cluster.apply_lifecycle()
        self.link(state)

    # The second cluster

    def link(self, state: str) -> None:
        self._link_state = state
        if state == "cut" or (state == "up" and not self._is_eager):
            while self._links:
                self._links[-1].kill()
                self.clusters[0].world.network.cut(self._links.pop())
        elif not self._links:
            for cluster, directory in zip(self.clusters, self._directories, strict=True):
                self._links.append(cluster.spawn("copier", self._copy))
                self._links += [cluster.spawn("follower", partial(self._follow, directory))] if self._is_paired else []

    def _copy(self, node: Node) -> None:
        node.daemon_settings[COPIER] = _COPIER_SETTINGS
        runner = node.runner(COPIER)
        while True:
            runner.run_once()
            eventlet.sleep(float(_COPIER_SETTINGS["interval"]))

    def _follow(self, directory: SimDirectory, node: Node) -> None:
        follower = SiteFollower(directory)
        while True:
            eventlet.sleep(2 * follower.tick())
            rested_s = time.monotonic() + _FOLLOWER_REST_S
            while self._link_state == "up" and time.monotonic() < rested_s:
                eventlet.sleep(1.0)

    def pair(self) -> None:
        urls = [f"http://{self.host(site)}" for site in (0, 1)]
        token = self._as_operator(0, simulated_pair.act, action="token", url=urls[0], allow_http=True)["token"]
        self._is_paired = True
        self.link("hurried")
        self._as_operator(1, simulated_pair.act, action="join", token=token, url=urls[1], allow_http=True)
        self.link("up")

    def fail_over(self, site: int) -> None:
        self.link("hurried")
        self._as_operator(site, simulated_pair.act, action="failover", timeout=300)
        eventlet.sleep(5.0)  # The other site refuses writes with 503 until it has learned of the switch.
        self.link("up")

    def site_status(self, site: int) -> dict:
        return self._as_operator(site, site_status)

    def _as_operator(self, site: int, command: Callable[..., dict], **arguments: object) -> dict:
        process = Process("operator", self._cluster(site).world.nodes[0])
        return process.run(partial(command, self._directories[site], **arguments))

    # Changes that clients must not notice

    def split(self, site: int, number: int) -> None:
        self._cluster(site).split(number)

    def grow(self, site: int, number: int) -> None:
        self._cluster(site).grow(number)

    def lose_drive(self, site: int, number: int) -> None:
        self._cluster(site).lose_drive(number)

    def kill(self, site: int, number: int) -> None:
        self._cluster(site).kill(number, spares_proxies=bool(self._depth))
        if self._links and number % 2:
            state = self._link_state
            self.link("cut")
            self.link(state)

    def skew(self, site: int, number: int, error_s: float) -> None:
        self._cluster(site).skew(number, error_s)

    def work(self, site: int, number: int) -> None:
        self._cluster(site).work(number)

    def move(self, site: int, start: Callable[[], None]) -> None:
        start()
        self._cluster(site).daemons[MOVER] = None
        self.work(site, HOST.random.randrange(1000))

    # The end

    def problems(self) -> list[str]:
        self.link("cut")
        return [each for cluster in self.clusters for each in cluster.leftovers()] + self._errors


class _Body:
    """A request body. With `reach`, it calls that after half of its bytes, and trickles until `released`."""

    def __init__(self, body: bytes, reach: Callable[[], object] | None = None, released: Any = None) -> None:
        self._body, self._place, self._reach, self._released = body, 0, reach, released

    def read_some(self, size: int) -> bytes:
        if self._reach is not None and not self._released.ready() and size:
            half = len(self._body) // 2
            if self._place >= half:
                self._reach()
                with (
                    suppress(eventlet.Timeout),
                    eventlet.Timeout(_TRICKLE_S if self._place + 1 < len(self._body) else None),
                ):
                    self._released.wait()
            size = min(size, max(half - self._place, 1))
        piece = self._body[self._place : self._place + size]
        self._place += len(piece)
        return piece

    def read(self, size: int = -1) -> bytes:
        start, end = self._place, len(self._body) if size < 0 else min(self._place + size, len(self._body))
        while self._place < end:
            self.read_some(end - self._place)
        return self._body[start:end]

    def readinto(self, buffer: memoryview) -> int:
        piece = self.read_some(len(buffer))
        buffer[: len(piece)] = piece
        return len(piece)

    def continue_with(self, headers: object) -> None:
        pass
