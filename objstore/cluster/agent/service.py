"""The operations of a node's agent, as methods that take a request body and return a response body.

cluster/agent/app.py authenticates the caller and maps errors to responses, so every caller here is a member, except in
join(), where it presents a token, and in key_catch_up, which checks its certificate. The methods block on files, other
agents and large rings, and therefore run in native threads.
"""

import json
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.cluster.agent.admission import (
    DRIVES_MAX,
    NodeAdmission,
    applicant_of,
)
from objstore.cluster.agent.authority import AuthorityCustody
from objstore.cluster.agent.distribution import ROUND_EVERY_S, Distribution
from objstore.cluster.agent.key_catch_up import KeyCatchUp
from objstore.cluster.agent.key_rotation import ABSENCE_S, KeyRotation
from objstore.cluster.agent.rollback import witness
from objstore.cluster.agent.rpc import (
    ROUND_S,
    AgentRpc,
    peer_of,
)
from objstore.cluster.agent.succession import Succession
from objstore.cluster.configuration.agreement import local_summary
from objstore.cluster.directory import MEMBERS_FILE, ClusterDirectory
from objstore.cluster.fan_out import ParallelCaller
from objstore.cluster.health.backfill import NodeDriveMonitor
from objstore.cluster.health.convergence import Convergence
from objstore.cluster.local import policy_state, process_state, traffic_settings
from objstore.cluster.log_search.pages import LogQuery
from objstore.cluster.log_search.reading import machine_page
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.rebalance.changes import AddDrives, RemoveNode, from_json
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.local_drives import PATH_MAX, LocalDrives
from objstore.cluster.rebalance.member_changes import MemberChanges
from objstore.cluster.rebalance.messages import change_of
from objstore.cluster.rebalance.new_policy import create_policy
from objstore.cluster.rebalance.steps import StepScheduler
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import MembersError
from objstore.cluster.state.membership import Membership, NotCoordinator
from objstore.cluster.state.node_state import (
    ClusterView,
    LayoutReport,
    NodeState,
    cluster_view_of,
    encode_cluster_view,
    with_added_age,
)
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.state.ring_pack import packed, unpacked
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust import certificate, join_token
from objstore.cluster.trust.cluster_key import TEXT_MAX, ClusterKeyStore, KeyFileError, RotationPhase
from objstore.cluster.trust.cluster_key import parse as parse_key
from objstore.cluster.trust.live_traffic import RECENT_S
from objstore.cluster.trust.signature import Verifier
from objstore.cluster.trust.token_store import TokenStore
from objstore.core.ellipses import NAMES_MAX
from objstore.core.errors import DomainError
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address
from objstore.runtime.process import control

_TICKS_PER_MS = 100
DRIVES_S = 2.0
"""How long a round, or a report of this node's state, waits for the node's drives."""
_DRIVE_CALLS_MAX = 2
"""Maximum number of concurrent calls to drives. The agent has a few more threads than this (admin/node/agent.py)."""
REVOCATION_S = 90.0
"""How long a removal waits for the new cluster key. That covers an unresponsive node and a joining one."""
_REVOCATION_POLL_S = 1.0


Reports = Mapping[str, Callable[[], object]]
"""Functions that return this node's reports as JSON values, by report name. Each may raise DomainError, OSError or
control.NotRunning."""


class OutdatedSender(DomainError):
    """The sender of rings or of a key is no longer the ring coordinator."""


class DrivesBusy(DomainError):
    """The maximum number of calls is already waiting for this node's drives."""


class NoReport(DomainError):
    """This node cannot provide the requested report."""


class RemovalUnfinished(DomainError):
    """A removed node's key is still accepted."""


class Agent:
    """The agent of one node.

    wake: Called when there is a change to distribute immediately.
    reports: The reports that administrators on other nodes can request.
    configure: Applies the cluster's configuration in a request body, and returns the response body.
    records: Returns the response to a query of the records of requests, given this node's name and the query.
    """

    def __init__(
        self,
        directory: ClusterDirectory,
        membership: Membership,
        keys: ClusterKeyStore,
        verifier: Verifier,
        calls: AgentRpc,
        at_once: ParallelCaller,
        fs: Fs,
        clock: Clock,
        wake: Callable[[], None] = lambda: None,
        reports: Reports | None = None,
        configure: Callable[[bytes], bytes] | None = None,
        records: Callable[[str, bytes], bytes] | None = None,
    ) -> None:
        self.membership = membership
        self.verifier = verifier
        self.wake = wake
        self.witness = partial(witness, directory, fs)
        self._reports = reports or {}
        self._configure = configure
        self._records = records
        self._directory = directory
        self._calls = calls
        self._fs = fs
        self._clock = clock
        self._tokens = TokenStore(directory.etc, fs)
        self._coordinator = RingCoordinator(directory.etc, fs, clock)
        self._installed = InstalledRings(directory.etc, fs)
        self._admission = NodeAdmission(directory, membership, self._coordinator, self._tokens, clock)
        self._changes = MemberChanges(directory.etc, membership, self._coordinator)
        self._steps = StepScheduler(self._coordinator)
        self._keys = keys
        self._rotation = KeyRotation(
            keys, membership.node_id, self._revoke_tokens, lambda: self._admission.is_expecting, clock.monotonic
        )
        self.key_catch_up = KeyCatchUp(directory.etc, membership, keys, self._repeat_removals)
        self.authority = AuthorityCustody(directory, membership, calls, fs, clock)
        self._distribution = Distribution(
            membership,
            self._coordinator,
            self._installed,
            calls,
            at_once,
            clock.monotonic,
            self._converged,
            self._steps.text,
            lambda: keys.current,
            self._stale_partitions,
            self._unavailable,
            lambda: local_summary(directory),
            layout=self._layout,
            damaged=self._damaged,
        )
        self._succession = Succession(directory.etc, membership, self._coordinator, self._installed, calls, fs)
        self._changing = threading.Lock()
        self._changing_swift_conf = threading.Lock()
        self._drive_monitor = NodeDriveMonitor(directory, clock)
        self._drive_calls = threading.BoundedSemaphore(_DRIVE_CALLS_MAX)
        self._received: tuple[float, ClusterView] | None = None

    # Operations of the ring coordinator

    def round(self) -> bool:
        """Runs one distribution round if this node is the coordinator, and does nothing otherwise.

        Returns True if the round produced changes that some nodes have not received yet. Raises OSError or DomainError
        for errors in the local files.
        """
        if not self.membership.is_coordinator:
            return False
        before = self._distribution.problems()
        try:
            has_advanced = self._advance(self._distribution.round())
        except NotCoordinator:  # Another node took over during the round.
            return False
        return has_advanced or self._distribution.problems() != before

    def _advance(self, facts: ClusterView) -> bool:
        """Advances a rebalance, a removal or a key rotation, unless another change holds the lock."""
        if not self._changing.acquire(blocking=False):
            return False
        try:
            members = self.membership.require_coordinator()
            has_other_key = self._advance_key(members)
            if self._changes.finish_removals():
                return True
            return self._steps.go_on(facts, members.server_addresses()) or has_other_key
        finally:
            self._changing.release()

    def _advance_key(self, members: members_file.Members) -> bool:
        return self._rotation.go_on(members, self._distribution.key_versions(), self._distribution.silent())

    def _awaited(self, members: members_file.Members) -> list[str]:
        return self._rotation.awaited(members, self._distribution.key_versions(), self._distribution.silent())

    def _awaited_for_key(self, members: members_file.Members) -> str:
        return ", ".join(self._awaited(members)) or "a joining node"

    def announce(self) -> None:
        """Notifies the coordinator that this node has started, so that it runs a round immediately.

        Raises ChannelError or CoordinatorRefused if the coordinator is down or has changed. The next regular round
        reaches this node in any case.
        """
        if not self.membership.is_coordinator:
            self._calls.announce(peer_of(self.membership.members.holding))

    def greet(self, _: bytes) -> bytes:
        """Handles another node's announcement that it has started."""
        self.membership.require_coordinator()
        self.wake()
        return b""

    def join(self, body: bytes, address: str) -> bytes:
        """Exchanges a join token for the cluster's secrets. `address` is the caller's.

        The body has the token's id in "token", its "secret", and the caller's future id in "node".
        """
        fields = Fields.parse(body, "body")
        self._refuse_during_removal()
        # During a key rotation the node receives both keys, so the rotation need not wait for it.
        is_with_one_key = not self._rotation.is_under_way
        shared, members = self._admission.secrets(
            fields.hexadecimal("token", 4), fields.hexadecimal("secret", 16), address
        )
        self._refuse_during_removal()  # The secrets may already have the new key of a removal that has just begun.
        if is_with_one_key and "node" in fields:
            self._admission.expect(fields.hexadecimal("node", 8))
        return json.dumps({"shared": json.loads(shared.to_json()), "members": members.to_json().decode()}).encode()

    def admit(self, body: bytes) -> bytes:
        """Admits the Applicant in the body, adds its drives to the rings, and returns {"members", "name", "key"}."""
        applicant = applicant_of(Fields.parse(body, "body"))
        with self._as_coordinator():
            if not self._admission.expects(applicant.id):
                self._refuse_during_removal()
            members, node = self._admission.admit(applicant)
            found = {"members": members.to_json().decode(), "name": node.name, "key": self._keys.current.text()}
        self.wake()
        return json.dumps(found).encode()

    def _refuse_during_removal(self) -> None:
        """Keeps a removed node from returning with its key or with a token that it has requested."""
        if self._rotation.admits_removed_node(self.membership.members):
            raise RemovalUnfinished("the cluster key is being replaced after a removal; repeat the command in a minute")

    def new_token(self, _: bytes) -> bytes:
        members = self.membership.require_coordinator()
        self._refuse_during_removal()
        made = join_token.new(
            members.holding.fingerprint, format_address((members.holding.ip, members.holding.agent_port))
        )
        self._tokens.add(made, int(self._clock.now().seconds))
        return json.dumps({"token": made.text()}).encode()

    def sign_certificates(self, body: bytes) -> bytes:
        self._refuse_during_removal()
        return self.authority.sign(body)

    def plan(self, body: bytes) -> bytes:
        change, usage = change_of(Fields.parse(body, "body"))
        return json.dumps(self._changes.plan(change, usage).to_json()).encode()

    def apply(self, body: bytes) -> bytes:
        """Applies a change and returns the new rings. Their distribution to the other nodes starts immediately.

        The removal of a node returns when that node has lost its access.
        """
        fields = Fields.parse(body, "body")
        (change, usage), version = change_of(fields), fields.number("version")
        with self._as_coordinator() as members:
            generation = self._rotation.next_generation(members, self._distribution.key_versions())
            rings = self._changes.apply(change, version, usage, generation)
        self.wake()
        if isinstance(change, RemoveNode):
            self._revoke_access(change.node.name)
        return packed(rings, members.term)

    def _revoke_access(self, name: str) -> None:
        """Hurries the rotations that a removal has made due. Raises RemovalUnfinished."""
        give_up_s = time.monotonic() + REVOCATION_S
        while True:
            with self._as_coordinator() as members:
                if self._rotation.admits_removed_node(members):
                    if self._advance_key(members):
                        continue
                elif not self._awaited(members):
                    break
                if time.monotonic() >= give_up_s:
                    raise RemovalUnfinished(
                        f"{name} was removed, but keeps its access until {self._awaited_for_key(members)} has stored "
                        "the new cluster key; the ring coordinator keeps trying"
                    )
            time.sleep(_REVOCATION_POLL_S)
        time.sleep(RECENT_S)  # Open connections are checked against the key at this interval.

    def _repeat_removals(self, node_ids: Sequence[str]) -> None:
        with self._changing:
            members = self.membership.require_coordinator()
            generation = self._rotation.next_generation(members, self._distribution.key_versions())
            self._changes.repeat_removals(node_ids, generation)
        self.wake()

    def create_policy(self, body: bytes) -> bytes:
        """Creates the ring of the policy in a body {"policy": "cold:4+2", "drives": []}, and returns {"index"}."""
        fields = Fields.parse(body, "body")
        try:
            wanted = PolicyDefinition.parse(fields.text("policy"))
            changes = [from_json(each.plain()) for each in fields.objects("drives", NAMES_MAX)]
        except ValueError as error:
            raise BadFields(f"policy: {error}") from None
        own = [each for each in changes if isinstance(each, AddDrives)]
        with self._as_coordinator():
            index = create_policy(self._directory.etc, self._coordinator, wanted, self._fs, own)
        self.wake()
        return json.dumps({"index": index}).encode()

    def version(self, _: bytes) -> bytes:
        self.membership.require_coordinator()
        return json.dumps({"version": self._coordinator.version()}).encode()

    def push(self, body: bytes) -> bytes:
        """Pushes the rings to all nodes. With "is_forced", they also replace ring files that were copied by hand."""
        self.membership.require_coordinator()
        is_forced = Fields.parse(body, "body").truth("is_forced")
        return encode_cluster_view(self._distribution.round(is_forced=is_forced))

    def pause(self, body: bytes) -> bytes:
        """Pauses or resumes the automatic steps of changes, according to "is_paused" in the body."""
        is_paused = Fields.parse(body, "body").truth("is_paused")
        with self._as_coordinator():
            self._coordinator.pause(is_paused)
        self.wake()
        return b""

    def rotate_key(self, _: bytes) -> bytes:
        """Replaces the cluster key on all members. If a node is awaited, later rounds finish the rotation."""
        with self._as_coordinator() as members:
            self._rotation.begin(members, self._distribution.key_versions())
            for _step in RotationPhase:
                # Each round distributes the current phase and collects the confirmations.
                self._distribution.round()
                if not self._advance_key(members):
                    break
            text = self._key_text(members)
        self.wake()
        return json.dumps({"text": text}).encode()

    def _revoke_tokens(self) -> None:
        """Revokes all join tokens, because anyone with the old key could have requested some."""
        self._tokens.revoke(int(self._clock.now().seconds))

    def _key_text(self, members: members_file.Members) -> str:
        key = self._keys.current
        if self._rotation.is_under_way:
            return (
                f"the new key (generation {key.generation}) is being distributed; "
                f"{self._awaited_for_key(members)} has not confirmed it yet; the rotation continues automatically, and "
                f"waits {ABSENCE_S:.0f} s for a node that is down"
            )
        lagging = self._rotation.lagging(members, self._distribution.key_versions())
        still = f"; {', '.join(lagging)} accepts the old key until it reaches another node" if lagging else ""
        return (
            f"all nodes sign with the new key (generation {key.generation}); the old key and all unused join tokens "
            f"are revoked{still}"
        )

    def hand_over(self, body: bytes) -> bytes:
        to = Fields.parse(body, "body").hexadecimal("to", 8)
        with self._changing:
            response = self._succession.hand_over(to)
        return response

    # Operations of every node

    def take_over(self, body: bytes) -> bytes:
        is_lost = Fields.parse(body, "body").truth("is_lost")
        # With an outdated key, this node could not tell a lost coordinator from one that refuses it.
        self.key_catch_up.fetch()
        with self._changing:
            previous = self.membership.members.holding
            text = self._succession.take_over(is_lost=is_lost)
        if previous.id != self.membership.node_id:
            text += self.authority.collect(previous, is_lost=is_lost)
        self.wake()
        return json.dumps({"text": text}).encode()

    def follow_key(self) -> None:
        """Fetches the cluster key if this node may have missed a rotation. Raises DomainError or OSError."""
        if self.membership.is_coordinator:
            if refusing := self._distribution.refusing():
                self.key_catch_up.fetch(refusing)
        elif self._received is None or self._clock.monotonic() - self._received[0] > 2 * ROUND_EVERY_S:
            if self.key_catch_up.fetch():
                with suppress(DomainError):
                    self.announce()

    def receive_round(self, body: bytes) -> bytes:
        """Stores the coordinator's view of the cluster and returns this node's state."""
        facts = cluster_view_of(Fields.parse(body, "body"))
        self._received = self._clock.monotonic(), facts
        return self.state(b"")

    def state(self, _: bytes) -> bytes:
        """Returns this node's NodeState."""
        members = self.membership.members
        stamp = self._keys.current.version
        rings, settled, stale_partitions = self._installed.state(), self._converged(), self._stale_partitions()
        rest = stale_partitions, self._unavailable(), local_summary(self._directory)
        state = NodeState(members.term_and_version, members.holder, rings, settled, stamp, *rest, layout=self._layout())
        return json.dumps(replace(state, damaged=self._damaged()).to_json()).encode()

    def facts(self, _: bytes) -> bytes:
        """Returns the state of all nodes: the current view on the coordinator, and the last one received elsewhere."""
        if self.membership.is_coordinator:
            return encode_cluster_view(self._distribution.facts())
        if self._received is None:
            return encode_cluster_view(ClusterView(self.membership.members.holding.name, 0, {}, (), (), 0.0))
        since_s, facts = self._received
        return encode_cluster_view(with_added_age(facts, self._clock.monotonic() - since_s))

    def members(self, _: bytes) -> bytes:
        return self.membership.members.to_json()

    def adopt_members(self, body: bytes) -> bytes:
        self.membership.adopt(members_file.parse(body))
        return b""

    def adopt_key(self, body: bytes) -> bytes:
        """Stores the cluster key from a body {"term", "key"}, which the coordinator of that term has sent."""
        fields = Fields.parse(body, "body")
        term = fields.number("term")
        members = self.membership.members
        if term < members.term or self.membership.is_coordinator:
            raise OutdatedSender(
                f"a key of term {term} is refused, because {members.holding.name} is the ring coordinator in term "
                f"{members.term}"
            )
        try:
            self._keys.adopt(parse_key(fields.long_text("key", TEXT_MAX), "key"))
        except KeyFileError as error:
            raise BadFields(str(error)) from None
        return b""

    def exchange_config(self, body: bytes) -> bytes:
        """Applies the ClusterConfig in the body, and returns {"config", "problems"} of this node."""
        if self._configure is None:
            raise NoReport("this node does not follow the cluster's configuration")
        return self._configure(body)

    def query_records(self, body: bytes) -> bytes:
        """Returns this node's part of a trace or a search (cluster/activity/pages.py)."""
        if self._records is None or self.membership.me is None:
            raise NoReport("this node keeps no records of requests")
        return self._records(self.membership.me.name, body)

    def query_logs(self, body: bytes) -> bytes:
        """Returns this node's part of a search of the logs (cluster/log_search/pages.py)."""
        query, me = LogQuery.parse(Fields.parse(body, "body")), self.membership.me
        if me is None:
            raise NoReport("this node is no longer a member of the cluster")
        return json.dumps(machine_page(self._directory, me.name, query).to_json()).encode()

    def report(self, name: str) -> bytes:
        """Returns one of this node's reports, for an administrator who views the whole cluster."""
        if name not in self._reports:
            raise NoReport(f"this node has no {name} report")
        try:
            return json.dumps(self._reports[name]()).encode()
        except control.NotRunning as error:
            raise NoReport(str(error)) from None

    def inspect_drives(self, body: bytes) -> bytes:
        """Inspects drives of this node and returns a DriveInspection. The body is {"drives": [{"name"}], "new": name or
        ""}, and has "path" if the operator gave the new drive's path."""
        fields = Fields.parse(body, "body")
        held = [each.text("name", 255) for each in fields.objects("drives", DRIVES_MAX)]
        with self._drive_access():
            return json.dumps(
                self._drives.inspect(held, _path_in(fields) or fields.text("new", 255)).to_json()
            ).encode()

    def prepare(self, body: bytes) -> bytes:
        """Prepares a drive of this node for the rings. The body is {"drive", "may_have_data"}, and may have "path"."""
        fields = Fields.parse(body, "body")
        with self._drive_access():
            self._drives.prepare(
                fields.text("drive", 255), may_have_data=fields.truth("may_have_data"), path=_path_in(fields)
            )
        return b""

    def _converged(self) -> int:
        """Returns the ring version at which this node has converged, or 0 while a drive hangs. Every round calls it."""
        return self._read_drives(self._converged_version, 0)

    def _converged_version(self, node: str) -> int:
        return Convergence(self._directory, node, self._fs, self._clock, self._drive_monitor).version()

    def _layout(self) -> LayoutReport:
        return self._read_drives(self._layout_report, LayoutReport())

    def _layout_report(self, node: str) -> LayoutReport:
        return Convergence(self._directory, node, self._fs, self._clock, self._drive_monitor).layout()

    def _stale_partitions(self) -> int:
        """Returns the number of partitions for which this node's drives are not in sync."""
        return self._read_drives(self._drive_monitor.count, 0)

    def _damaged(self) -> int:
        return self._read_drives(self._drive_monitor.damaged, 0)

    def _unavailable(self) -> tuple[str, ...]:
        return self._read_drives(self._drive_monitor.unavailable, ())

    def _read_drives[T](self, look: Callable[[str], T], unknown: T) -> T:
        """Calls the function with this node's name. Returns `unknown` after DRIVES_S, so that a hung drive cannot stop
        the rounds."""
        me = self.membership.me
        if me is None:
            return unknown

        def read() -> T:
            try:
                return look(me.name)
            except DomainError, ConfigError, OSError:
                return unknown  # Status reports the problem with these files.

        key = f"{self._directory.root}: {look.__name__}"
        return call_on_drives({key: read}, DRIVES_S).get(key, unknown)

    @contextmanager
    def _drive_access(self) -> Iterator[None]:
        """Limits concurrent access to drives, so that a hung drive cannot block all threads of the agent. Raises
        DrivesBusy."""
        if not self._drive_calls.acquire(blocking=False):
            raise DrivesBusy("this node's drives are busy with other inspections, and one may be hung; try again")
        try:
            yield
        finally:
            self._drive_calls.release()

    @property
    def _drives(self) -> LocalDrives:
        """Raises MembersError."""
        me = self.membership.me
        if me is None:
            raise MembersError("this node is no longer a member of the cluster")
        return LocalDrives(self._directory, me.name)

    def traffic(self, _: bytes) -> bytes:
        """Returns this node's TrafficSettings."""
        return traffic_settings.read_settings(self._directory).to_json()

    def put_traffic(self, body: bytes) -> bytes:
        """Writes the TrafficSettings in the body to this node's swift.conf."""
        with self._changing_swift_conf:
            traffic_settings.write_mode(self._directory.etc, traffic_settings.settings_of(body).mode, self._fs)
        return b""

    def processes(self, _: bytes) -> bytes:
        """Returns this node's ProcessState."""
        return process_state.read_state(self._directory).to_json()

    def put_policy(self, body: bytes) -> bytes:
        """Takes the PolicyStep in the body, and returns this node's ProcessState from before that."""
        with self._changing_swift_conf:
            return policy_state.take_step(self._directory, policy_state.policy_step_of(body), self._fs).to_json()

    def rings(self, _: bytes) -> bytes:
        """Returns this node's rings. Raises RingsRefused if they differ from the set that was installed last."""
        if self.membership.is_coordinator:
            return packed(self._coordinator.rings(), self.membership.members.term)
        return packed(self._installed.ring_set(), self.membership.members.term)

    def install(self, body: bytes) -> bytes:
        return self._install(body, is_forced=False)

    def install_by_force(self, body: bytes) -> bytes:
        return self._install(body, is_forced=True)

    def _install(self, body: bytes, *, is_forced: bool) -> bytes:
        term, rings = unpacked(body)
        members = self.membership.members
        if term < members.term or self.membership.is_coordinator:
            raise OutdatedSender(
                f"rings of term {term} are refused, because {members.holding.name} is the ring coordinator in term "
                f"{members.term}"
            )
        self._installed.install(rings, is_forced=is_forced)
        return b""

    @contextmanager
    def _as_coordinator(self) -> Iterator[members_file.Members]:
        """Serializes changes, and runs a round before each one.

        A coordinator that was offline may have been replaced, and the round lets it learn that from the other nodes.
        Raises NotCoordinator.
        """
        with self._changing:
            self._distribution.round()
            yield self.membership.require_coordinator()


def open_agent(
    directory: ClusterDirectory,
    at_once: ParallelCaller,
    *,
    fs: Fs | None = None,
    clock: Clock | None = None,
    wake: Callable[[], None] = lambda: None,
    round_s: float = ROUND_S,
    reports: Reports | None,
    configure: Callable[[bytes], bytes] | None,
    records: Callable[[str, bytes], bytes] | None = None,
) -> Agent:
    """Builds the agent of the node in a directory.

    `round_s` is the timeout of each request in a round. Agent describes the other arguments. Raises MembersError,
    CertificateError or KeyFileError.
    """
    etc, fs, clock = directory.etc, fs or Fs(), clock or SystemClock()
    membership, fingerprint = own_membership(etc, fs)
    keys = ClusterKeyStore(etc, fs)
    now = clock.now

    def now_ms() -> int:
        return now().ticks // _TICKS_PER_MS

    calls = AgentRpc(keys.signing, membership.node_id, now_ms=now_ms, round_s=round_s)
    verifier = Verifier(keys.accepted, fingerprint, now_ms)
    handlers = reports, configure, records
    return Agent(directory, membership, keys, verifier, calls, at_once, fs, clock, wake, *handlers)


def own_membership(etc: Path, fs: Fs) -> tuple[Membership, str]:
    """Returns the membership and the certificate fingerprint of the node in a directory. Raises MembersError or
    CertificateError."""
    members = members_file.read(etc)
    if members is None:
        raise MembersError(f"{etc / MEMBERS_FILE} is missing, so this directory is not a node of a multi-node cluster")
    fingerprint = certificate.own_fingerprint(etc)
    me = members.by_fingerprint(fingerprint)
    if me is None:
        raise MembersError(
            f"{etc / MEMBERS_FILE}: this node is not a member of the cluster; to add it again, empty its "
            "drives, delete the directory and run: objstore join"
        )
    return Membership(etc, me.id, fs, members), fingerprint


def _path_in(fields: Fields) -> str:
    return fields.text("path", PATH_MAX) if "path" in fields else ""
