"""Checks a real cluster for linearizability violations under transient faults.

The clients and the checker are those of the simulator (tests/sim/conversation.py, judge.py). Here links are really cut,
processes are frozen for longer than any timeout, nodes are killed and clocks are skewed. A link fault can coincide with
a process fault. Drives keep their data. Several conversations run concurrently, each in its own account and through two
proxies.

By default one node is affected, so a majority of the replicas is always healthy. With more victims, 503 is a correct
response, but a wrong 200 is still a violation.

The seed determines the requests and the faults, but their interleaving depends on the machine.
"""

import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.sim.conversation import CLIENTS, Answer, Conversation
from tests.sim.judge import Violation, violations
from tests.sim.operations import Operation
from tests.soak.on_cluster import configure, policies_of
from tests.soak.on_network import nodes_for
from tests.soak.passing import Clocks, Links, Log, Processes, one_after_another
from tests.soak.run import Outcome
from tests.support.cluster import Cluster
from tests.support.namespaces import Network
from tests.support.network_cluster import Machine, NetworkCluster

AT_ONCE = 16
"""The number of concurrent conversations."""
_USER = "judge:judge"
_NODE_TIMEOUT_S = 3
"""The proxies' timeout for storage servers. It is short, so that short faults exceed it."""
_FAULTS_S = 12.0
_ANSWER_S = 20.0
"""After this time a client gives up, and the outcome is unknown."""


class Over(Exception):
    """Stops the clients in the middle of their workload."""


class Proxies:
    """A Site of conversation.py that consists of two nodes. account: The account's name."""

    def __init__(self, machines: Sequence[Machine], account: str, is_over: threading.Event) -> None:
        self._machines = machines
        self._account = account
        self._is_over = is_over
        self._lock = threading.Lock()
        self._last_s = 0.0

    def name(self, proxy: int) -> str:
        return self._machines[proxy].node

    def ask(
        self, proxy: int, method: str, path: str, headers: Mapping[str, str], body: bytes, *, is_listing: bool
    ) -> Answer | None:
        machine, query = self._machines[proxy], "?format=json" * is_listing
        headers = {"x-auth-token": machine.token(_USER)} | {
            name: value for name, value in headers.items() if name != "content-length"
        }
        try:
            found = machine.ask(method, f"/v1/{self._account}/{path}{query}", headers, body, timeout_s=_ANSWER_S)
        except OSError:
            return None
        if found.status is None or found.is_truncated:
            return None
        return Answer(found.status, {name.lower(): value for name, value in found.headers}, found.body)

    def moment(self) -> float:
        with self._lock:
            self._last_s = max(time.monotonic(), self._last_s + 1e-6)
            return self._last_s

    def wait(self, seconds: float) -> None:
        if self._is_over.wait(seconds):
            raise Over


@dataclass(frozen=True, slots=True)
class Judged:
    """A finished conversation. wrong: Its violations."""

    told: Sequence[Operation]
    wrong: Sequence[Violation]


def judge_reads(
    directory: Path,
    seconds: float,
    seed: int,
    say: Callable[[str], None] = lambda text: None,
    *,
    victim_count: int = 1,
    scheme: str = "",
) -> Outcome:
    """victim_count: The number of nodes that may be faulty, even at once. With one, two of three replicas stay
    healthy."""
    is_over = threading.Event()

    def chance(of: str) -> random.Random:
        return random.Random(f"{of} of {seed}")

    with (
        Network(nodes_for(scheme)) as network,
        NetworkCluster(
            directory,
            network,
            options=(),
            configure=_configure,
            consistency="strong",
            policies=policies_of(scheme),
        ) as cluster,
        ThreadPoolExecutor(AT_ONCE + 2) as pool,
    ):
        for machine in cluster.machines.values():
            machine.token(_USER)
        log = Log(say)
        victims = chance("victims").sample(cluster.nodes, victim_count)
        of_nodes = Processes(cluster, victims, chance("processes"), log, _FAULTS_S).kinds
        of_nodes += Clocks(cluster, victims, chance("clocks"), log).kinds * 2
        of_links = Links(cluster, victims, chance("links"), log, _FAULTS_S).kinds
        groups = [Group(cluster, chance(f"group {number}"), str(number), log, is_over) for number in range(AT_ONCE)]
        list(pool.map(Group.begin, groups))
        talking = [pool.submit(group.run) for group in groups]
        hurting = [pool.submit(one_after_another, of_nodes, chance("what hurts nodes"), is_over)]
        hurting += [pool.submit(one_after_another, of_links, chance("what hurts links"), is_over)]
        with suppress(KeyboardInterrupt):  # The history so far is still checked.
            wait([*talking, *hurting], seconds, FIRST_EXCEPTION)
        is_over.set()
        for each in hurting:
            each.result()
        judged = [conversation for each in talking for conversation in each.result()]
    problems = [str(violation) for each in judged for violation in each.wrong]
    return Outcome(problems, _report(seed, judged, log.lines))


def _configure(template: Cluster) -> None:
    configure(template.configure)
    template.configure("app:proxy-server", "node_timeout", _NODE_TIMEOUT_S)
    template.add_user(_USER, "judge", ".reseller_admin")


class Group:
    """A few clients that run one conversation after another. name: Distinguishes their accounts from other groups'."""

    def __init__(
        self, cluster: NetworkCluster, chance: random.Random, name: str, log: Log, is_over: threading.Event
    ) -> None:
        self._cluster = cluster
        self._random = chance
        self._name = name
        self._log = log
        self._is_over = is_over
        self._judged: list[Judged] = []

    def begin(self) -> None:
        """Starts the next conversation and creates its containers. Raises Over."""
        machines = [self._cluster.through(node) for node in self._random.sample(self._cluster.nodes, 2)]
        site = Proxies(machines, f"AUTH_{self._name}-{len(self._judged)}", self._is_over)
        self._conversation = Conversation(site, self._random.getrandbits(32))
        self._conversation.make_containers()

    def run(self) -> list[Judged]:
        with ThreadPoolExecutor(CLIENTS) as pool:
            while True:
                for each in [pool.submit(self._talk, client) for client in range(CLIENTS)]:
                    each.result()
                self._judge(self._conversation.operations)
                if self._is_over.is_set():
                    return self._judged
                with suppress(Over):
                    self.begin()

    def _talk(self, client: int) -> None:
        with suppress(Over):
            self._conversation.talk(client)

    def _judge(self, told: Sequence[Operation]) -> None:
        self._judged.append(Judged(told, violations(told)))
        for violation in self._judged[-1].wrong:
            self._log(f"WRONG {violation}")


def _report(seed: int, judged: Sequence[Judged], log: Sequence[str]) -> str:
    """log: The log of faults, including the violations found meanwhile."""
    statuses = Counter(each.status for conversation in judged for each in conversation.told)
    answers = ", ".join(f"{count} {status or 'no answer'}" for status, count in sorted(statuses.items()))
    wrong = [each for each in judged if each.wrong]
    lines = [
        f"seed {seed}: {len(judged)} conversations, {len(wrong)} with contradictions",
        f"{statuses.total()} requests: {answers}",
    ]
    for each in wrong:
        lines += [*map(str, each.wrong), "all that was asked there:", *(f"    {operation}" for operation in each.told)]
    return "\n".join([*lines, "faults:", *log] if wrong else lines)
