"""The transfer of the coordinator role to another node, by handover or by takeover from a lost coordinator.

In a handover, the old coordinator durably steps down first and then sends its builders, as often as they are requested,
so there are never two coordinators. In a takeover, an operator declares the old coordinator permanently lost. The
builders are then recreated from the newest rings on any node, and the version jumps ahead, so that any change by the
lost coordinator is older than every change by the new one.
"""

import base64
import json
import logging
import os
from dataclasses import replace
from pathlib import Path

from objstore.client.errors import ChannelError
from objstore.cluster.agent.rpc import PUSH_S, AgentRpc, peer_of
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.state.members import Members, MembersError
from objstore.cluster.state.members import parse as parse_members
from objstore.cluster.state.membership import Membership, NotCoordinator
from objstore.cluster.state.ring_install import InstalledRings, RingsRefused
from objstore.cluster.state.ring_manifest import (
    BUILDER_SUFFIX,
    FILE_MODE,
    FILE_NAME,
    RingManifest,
    is_ring_name,
    read_manifest,
)
from objstore.cluster.state.ring_pack import BYTES_MAX
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.channel import AgentPeer
from objstore.core.errors import DomainError
from objstore.ring.builder.file import load_builder
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

TAKEN_OVER_JUMP = 1_000_000
"""The increase of the ring version in a takeover. It exceeds the number of changes that a lost coordinator could have
made without any other node receiving one."""
_BUILDERS_MAX = 200
_log = logging.getLogger("objstore.agent")


class CoordinatorUnresponsive(DomainError):
    """The coordinator did not respond to the request for a handover."""


class Succession:
    """Both sides of the transfer, for one agent."""

    def __init__(
        self,
        etc: Path,
        membership: Membership,
        holder: RingCoordinator,
        installed: InstalledRings,
        calls: AgentRpc,
        fs: Fs,
    ) -> None:
        self._etc = etc
        self._membership = membership
        self._coordinator = holder
        self._installed = installed
        self._calls = calls
        self._fs = fs

    # The old coordinator

    def hand_over(self, to: str) -> bytes:
        """Steps down in favour of the node `to`, and returns the members, builders and rings.

        Raises NotCoordinator if a different node is the successor, MembersError, and the errors of
        RingCoordinator.rings().
        """
        members = self._membership.members
        if members.holder != to:
            self._membership.require_coordinator()
            # Recover and adopt the files now, while this node is still allowed to change them.
            self._coordinator.rings()
            members = self._membership.change(lambda now: now.with_coordinator(to))
            _log.info("handed the coordinator role over to node=%s term=%d", members.holding.name, members.term)
        files = [
            *presence.matching(self._etc, f"*{BUILDER_SUFFIX}"),
            *presence.matching(self._etc, "*.ring.gz"),
            self._etc / FILE_NAME,
        ]
        content = {path.name: base64.b64encode(path.read_bytes()).decode() for path in sorted(files)}
        return json.dumps({"members": members.to_json().decode(), "files": content}).encode()

    # The new coordinator

    def take_over(self, *, is_lost: bool) -> str:
        """Makes this node the coordinator and returns a message. `is_lost` declares that the old coordinator will not
        return.

        Raises CoordinatorUnresponsive, NotCoordinator, DomainError or OSError. After an error, either nothing has
        changed or the call can be repeated.
        """
        if self._membership.is_coordinator:
            return self._confirm() if is_lost else "this node is already the ring coordinator"
        before = self._membership.members.holding
        if is_lost:
            self._require_lost()
            return self._rebuild(before.name)
        peer = peer_of(before)
        response = self._request_hand_over(before.name, peer)
        members, files = _handed_over(response, f"{peer}: handover")
        if members.holder != self._membership.node_id:
            raise NotCoordinator(f"{before.name} has handed the coordinator role over to {members.holding.name}")
        # Check that the members are acceptable before any file is replaced.
        self._membership.is_newer(members)
        self._write(files)
        self._membership.adopt(members)
        return f"this node is now the ring coordinator; it received the builders from {before.name}"

    def _request_hand_over(self, name: str, peer: AgentPeer) -> bytes:
        body = json.dumps({"to": self._membership.node_id}).encode()
        try:
            # The coordinator must not step down for a node that would then refuse its members.
            self._membership.members.require_same_addresses(self._calls.members(peer), name)
            return self._calls.body_of(peer, "POST", "/v1/handover", body, timeout_s=PUSH_S, answer_max=2 * BYTES_MAX)
        except ChannelError as error:
            raise CoordinatorUnresponsive(
                f"{name} did not hand over ({error}); start it and try again, or if it is permanently lost, run: "
                "objstore node holder --cluster DIR --lost"
            ) from None

    def _require_lost(self) -> None:
        """Raises MembersError if the coordinator responds, since it is then not lost."""
        coordinator = self._membership.members.holding
        try:
            self._calls.members(peer_of(coordinator))
        except ChannelError, MembersError:
            return
        raise MembersError(f"{coordinator.name} is responding, so it is not lost; run the command without --lost")

    def _confirm(self) -> str:
        """Resolves a split brain in favour of this coordinator, by starting a later term with rings that are newer than
        any other node can have produced."""
        self._coordinator.rings()
        jump_version(self._etc, self._fs)
        members = self._membership.take_over()
        _log.warning("overriding any other ring coordinator term=%d", members.term)
        return f"this node is the ring coordinator, now in term {members.term}; any other coordinator will step down"

    def _rebuild(self, lost: str) -> str:
        source = self._fetch_newest()
        jump_version(self._etc, self._fs)
        rings = self._coordinator.rebuild_from_rings()
        self._membership.take_over()
        _log.warning("took the coordinator role over from lost node=%s rings=%d", lost, rings.version)
        return (
            f"this node is now the ring coordinator, with builders recreated from the rings of {source}; {lost} will "
            "step down if it returns"
        )

    def _fetch_newest(self) -> str:
        """Installs the newest rings from any responsive node, and returns that node's name. Raises MembersError if a
        node has newer members or other addresses."""
        members = self._membership.members
        newest, source = self._installed.state().version, "this node"
        others = [node for node in members.nodes if node.id not in (self._membership.node_id, members.holder)]
        for node in self._calls.most_recent(others):
            try:
                theirs = self._calls.members(peer_of(node))
                rings = self._calls.rings(peer_of(node))
            except DomainError as error:
                _log.warning("could not fetch the rings of node=%s: %s", node.name, error)
                continue
            members.require_same_addresses(theirs, node.name)
            if theirs.term_and_version > members.term_and_version:
                self._membership.adopt(theirs)
                raise MembersError(
                    f"{node.name} has a newer members file, in which {theirs.holding.name} is the ring coordinator; "
                    "check the cluster's state before trying again"
                )
            if rings.version > newest:
                try:
                    self._installed.install(rings)
                except RingsRefused as error:
                    raise MembersError(
                        f"{node.name} has newer rings, which cannot be installed here: {error}"
                    ) from None
                newest, source = rings.version, node.name
        return source

    def _write(self, files: dict[str, bytes]) -> None:
        """Validates and writes the builders, and then writes the rings and the manifest. After a crash, the handover is
        requested again."""
        order = sorted(files, key=lambda name: (name == FILE_NAME, not name.endswith(BUILDER_SUFFIX), name))
        for name in order:
            if name.endswith(BUILDER_SUFFIX):
                self._write_builder(name, files[name])
            else:
                self._fs.replace_file(str(self._etc / name), files[name], FILE_MODE)

    def _write_builder(self, name: str, data: bytes) -> None:
        fd, draft = self._fs.open_temporary(str(self._etc), prefix=f".{name}.")
        try:
            self._fs.write(fd, data)
            load_builder(draft)
        finally:
            os.close(fd)
            self._fs.unlink(draft)
        self._fs.replace_file(str(self._etc / name), data, FILE_MODE)


def jump_version(etc: Path, fs: Fs) -> None:
    """Raises the version of the rings above any that a lost coordinator can have produced. Raises OSError."""
    manifest = read_manifest(etc, fs) or RingManifest()
    jumped = replace(manifest, version=manifest.version + TAKEN_OVER_JUMP)
    fs.replace_file(str(etc / FILE_NAME), jumped.to_bytes(), FILE_MODE)


def _handed_over(body: bytes, what: str) -> tuple[Members, dict[str, bytes]]:
    """Raises BadFields, MembersError."""
    fields = Fields.parse(body, what)
    files = fields.object("files")
    found = {}
    for name in files.names(_BUILDERS_MAX):
        stem = name.removesuffix(BUILDER_SUFFIX) + (".ring.gz" if name.endswith(BUILDER_SUFFIX) else "")
        if name != FILE_NAME and not is_ring_name(stem):
            raise BadFields(f"{what}: {name!r:.80} is not a valid name for a ring or builder")
        try:
            found[name] = base64.b64decode(files.long_text(name, 2 * BYTES_MAX), validate=True)
        except ValueError:
            raise BadFields(f"{what}: {name} is damaged") from None
    return parse_members(fields.long_text("members", 1 << 20).encode(), f"{what}: members"), found
