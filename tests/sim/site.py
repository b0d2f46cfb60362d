"""One of the two clusters of the mix `sites`: its S3 endpoint, its bucket's rule, and its container-copiers."""

import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import eventlet
from greenlet import GreenletExit

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.runner import Runner, Schedule
from objstore.client.copying.stores import SourceUnavailable
from objstore.client.copying.targets import open_target
from objstore.core.bucket_replication.rules import ReplicationRule, ReplicationRules, replication_sysmeta
from objstore.core.bucket_replication.targets import OBJSTORE, ReplicationTarget
from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_read import CHANGED
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS
from objstore.http.wsgi.subrequest import call
from objstore.jobs.copier import daemon
from objstore.jobs.copier.settings import ContainerCopierSettings
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import ReplicationUnavailable
from objstore.proxy.object_layer.replicas.source import LocalSource
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.runtime.shared_memory import generations
from tests.s3.signing import Signer, sha256
from tests.sim.host import HOST, Ended, Process
from tests.sim.network import SimServer
from tests.sim.nodes import PORTS, Node, make_proxy
from tests.sim.world import Proxy, World
from tests.support import both_apis
from tests.support.storage_nodes import Answer, ProxyClient

ACCOUNT, BUCKET = "AUTH_main", "shared"
_PORT = 8080
_STAMPS = "sim.stamps"
_SIGNER = Signer("main:owner", "secret")
_PATIENCE_S = 120.0
_SETTINGS = {"poll_interval": "5", "takeover_time": "20", "compare_interval": "0"}
"""No periodic comparison runs, because it would hide a change that the daemon has missed."""


class SimSite:
    """request_count: The requests with replicas that this site has received.
    write_count: The writes to the bucket that have reached its proxies.
    """

    def __init__(self, name: str, world: World) -> None:
        # These clusters are not paired and exchange no settings, so the rules of a site use an ordinary target.
        vars(daemon)["SiteTarget"] = lambda target, flow, *_: open_target(target, flow.target_bucket, None)
        self.name, self.world = name, world
        self.address = f"198.51.100.{int(world.nodes[0].name[1:]) + 1}"
        self.request_count = self.write_count = 0
        self._pipelines: dict[str, both_apis.Site] = {}
        # The observer has the site's data but is subject to no fault of a process.
        self._observer = Process(f"observer of {name}", None, world.proxies[0].skew_s)
        self._system = InternalClient(self._own_pipeline(world.proxies[0].swift_dir), "observer")
        for proxy in world.proxies:
            proxy.on_start = self._serve
            generations._shared = None  # Each process is on its own machine.
            proxy.start()

    @property
    def places(self) -> list[str]:
        return list(self.world.directories)

    def earliest_clock_s(self) -> float:
        """The time on the site's slowest clock."""
        return time.time() + min(each.skew_s for each in (*self.world.nodes, *self.world.proxies))

    def latest_clock_s(self) -> float:
        """The time on the site's fastest clock."""
        return time.time() + max(each.skew_s for each in (*self.world.nodes, *self.world.proxies))

    # The endpoint

    def _serve(self, proxy: Proxy) -> None:
        site = self._pipelines[proxy.name] = both_apis.Site(proxy, inside=self._watching)

        def counting(environ: dict[str, Any], start_response: Any) -> Any:
            self.request_count += environ["REQUEST_METHOD"] == "POST"
            return site.app(environ, start_response)

        if proxy is self.world.proxies[0]:
            self.world.network.servers[self.address, _PORT] = SimServer(counting, proxy.process)

    def _watching(self, app: Any) -> Any:
        def watching(environ: dict[str, Any], start_response: Any) -> Any:
            response, method = call(app, environ), environ["REQUEST_METHOD"]
            if method in ("PUT", "POST", "DELETE"):
                self.write_count += 1
                if CHANGED in response.headers and "\0uploads\0" not in environ["PATH_INFO"]:
                    environ.get(_STAMPS, []).append(Timestamp.parse(response.headers[CHANGED]))
            start_response(response.status_line, response.header_list)
            return response.body

        return watching

    def s3(
        self, method: str, target: str, body: bytes = b"", headers: Any = (), stamps: list[Timestamp] | None = None
    ) -> Answer | None:
        """Returns the response of any proxy, or None. `stamps` gets the timestamps of the request's writes."""
        proxy = HOST.random.choice(self.world.proxies)
        path, _, query = f"/{BUCKET}{target}".partition("?")

        def request() -> Answer:
            named = {"host": both_apis.HOST, **dict(headers)}
            named |= _SIGNER.header(method, f"/{BUCKET}{target}", named, sha256(body), time.time())
            noted = {_STAMPS: [] if stamps is None else stamps}
            return self._pipelines[proxy.name].request(method, path, named, body, query, environ=noted)

        answer = None
        if proxy.process.is_alive:
            try:
                with eventlet.Timeout(_PATIENCE_S):
                    answer = proxy.process.run(request)
            except GreenletExit, Ended, eventlet.Timeout:
                pass
        version = answer and answer.headers.get("x-amz-version-id")
        HOST.trace(
            f"client {self.name} {proxy.name} {method} {target} {body[:8]!r}: {answer and answer.status} {version}"
        )
        return answer

    # Replication

    def replicate_to(self, other: SimSite, *, is_site: bool) -> None:
        endpoint = f"http://{other.address}:{_PORT}"
        target = ReplicationTarget("peer", OBJSTORE, endpoint, "main:owner", "secret", accounts=(ACCOUNT,))
        every = {"copies_markers": True, "copies_deletions": True, "copies_replica_changes": True}
        rules = ReplicationRules(
            [ReplicationRule("all", "peer", BUCKET, copies_existing=True, is_site=is_site, **every)]
        )

        def store() -> None:
            environ = self._system.services()
            environ[REPLICATION_TARGETS].change(lambda targets: targets.update(peer=replace(target, is_site=is_site)))
            replication_of(environ).prepare(ACCOUNT, BUCKET, rules)
            headers = {f"x-container-sysmeta-{name}": value for name, value in replication_sysmeta(rules, {}).items()}
            assert self._system.request("POST", f"/v1/{ACCOUNT}/{BUCKET}", headers=headers).status == 204

        self._observer.run(store)

    def run_copiers(self) -> None:
        """Keeps the daemon running on two nodes, as their service manager would. It never returns."""
        started: dict[str, Process] = {}
        while True:
            for node in self.world.nodes[:2]:
                process = node.processes.get("daemons")
                if process is not None and process.is_alive and started.get(node.name) is not process:
                    started[node.name] = process
                    process.spawn(self._copy, node)
            eventlet.sleep(1.0)

    def _copy(self, node: Node) -> None:
        settings, clock = ContainerCopierSettings.from_pairs(_SETTINGS)[0], SystemClock()
        cluster, devices = load_cluster(node.swift_dir), Devices(node.root, mount_check=False)
        pipeline, address = self._own_pipeline(node.swift_dir), (node.ip, PORTS["container"])
        context = DaemonContext(
            "container-copier", settings, cluster, devices, address, clock, dict, lambda *_, **__: pipeline
        )
        runner = Runner(daemon.factory(context), Schedule(settings.interval, 1, settings.rate, None), clock)
        while True:
            runner.run_once()
            eventlet.sleep(settings.interval)

    def _own_pipeline(self, swift_dir: Any) -> Any:
        generations._shared = None
        return both_apis.Site(ProxyClient(make_proxy(swift_dir))).system.app

    # Observations. Each is None if the site cannot tell at present.

    def replication[T](self, ask: Callable[[Any], T]) -> T | None:
        return self._observed(lambda: ask(replication_of(self._system.services())))

    def source[T](self, ask: Callable[[LocalSource], T]) -> T | None:
        return self._observed(lambda: ask(LocalSource(self._system, ACCOUNT, BUCKET)))

    def _observed[T](self, ask: Callable[[], T]) -> T | None:
        try:
            return self._observer.run(ask)
        except ReplicationUnavailable, SourceUnavailable:
            return None
