"""Keeps a node's copy of the configuration equal to the register, and sends changes to the other nodes.

The register orders all changes. Sending a change only makes it take effect sooner, because every node also polls the
register (admin/node/config_follower.py). A cluster in one directory needs no register, since it has only one copy.

While the register cannot be written, as on full drives, a removed user must still lose access. The edited lines then
travel with the sender's configuration, and each node treats them as edits of its own files (credentials.py).
"""

import json
import random
import re
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace

from objstore.admin.configuration import register
from objstore.admin.configuration.credentials import (
    ROOT_SECRET,
    applicable_edits,
    is_credential,
    is_valid,
    without_revoked,
)
from objstore.admin.configuration.node_files import LOCK_S, NodeFiles
from objstore.admin.fan_out import query_other_nodes
from objstore.backend.consistency.quorum import quorum_size
from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.agent.rpc import ROUND_S, AgentRpc, peer_of
from objstore.cluster.configuration.document import ENTRIES_MAX, VALUE_MAX, ClusterConfig
from objstore.cluster.configuration.record import ConfigRecord, read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.proxy.server.register import RegisterUnavailable, WrongRegisterKey
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import lock

_CONTENTION_S, _PAUSE_S = 30.0, 0.1
_NAME = re.compile(r"[^\s=]+")

Changes = Callable[[ClusterConfig], Mapping[str, str | None]]
"""Returns the values to store in the current configuration. It is called again if another change intervenes."""


@dataclass(frozen=True, slots=True)
class NodeReply:
    """A node's configuration after it has applied a change, and its problems.

    is_running: `objstore up` runs the node, so that its servers have been reloaded.
    """

    config: ClusterConfig
    problems: Mapping[str, str] = field(default_factory=dict)
    is_running: bool = True


class ConfigReplica:
    """One node's copy. The caller holds files.locked(). Methods raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory, *, is_follower: bool = False) -> None:
        """is_follower: The node catches up by itself, on which the commands of other nodes may rely."""
        self._is_follower = is_follower
        self.files = NodeFiles(directory)
        self.register = register.open_register(directory) if is_multi_node(directory) else None
        self._directory = directory

    def close(self) -> None:
        if self.register is not None:
            self.register.close()

    def synchronize(self, author: str = "", changes: Changes = lambda config: {}) -> ConfigRecord:
        """Stores the node's edited credentials and then `changes`, and applies the result to the node."""
        if self.register is None:
            config = read_record(self._directory).config
            return self.files.apply(config.changed(changes(config), author, int(time.time())))
        me, give_up_s = connect(self._directory).me, time.monotonic() + _CONTENTION_S
        while True:
            record, now = read_record(self._directory), int(time.time())
            try:
                stored, etag = self.register.read()
                config = stored.merged(record.config)
            except WrongRegisterKey as error:
                # Nodes that accept this node's key prove that the register has the outdated one.
                stored, etag = ClusterConfig(), error.etag
                config = latest_of_nodes(self._directory, str(error))
            own = changes(config)
            edited = {name: value for name, value in self.files.unpublished(config).items() if name not in own}
            config = config.changed(edited, f"a file on {me.name}", now, is_adopted=not record.has_published)
            config = replace(
                config.changed(own, author, now), nodes=config.nodes | {me.id} if self._is_follower else config.nodes
            )
            if config == stored or self.register.write(config, etag):
                return self.files.apply(config, has_published=True)
            if time.monotonic() > give_up_s:
                raise RegisterUnavailable("too many other changes are in progress")
            time.sleep(random.uniform(0, _PAUSE_S))


@contextmanager
def locked_replica(directory: ClusterDirectory) -> Iterator[ConfigReplica]:
    with closing(ConfigReplica(directory)) as replica, replica.files.locked():
        yield replica


def send_to_others(
    directory: ClusterDirectory,
    config: ClusterConfig,
    timeout_s: float = LOCK_S,
    *,
    unstored: Mapping[str, str | None] | None = None,
) -> tuple[dict[str, NodeReply], dict[str, str]]:
    """Makes the other nodes apply a configuration. Returns their replies and the reasons for missing ones, by name.

    unstored: This node's edits of users and keys that the register could not store.
    """
    body = json.dumps({**config.to_json(), "edits": dict(unstored or {})}).encode()

    def send(client: CoordinatorClient, node: ClusterMember) -> NodeReply:
        calls = AgentRpc(ClusterKeyStore(directory.etc, Fs()).signing, client.me.id)
        fields = calls.exchange_config(peer_of(node), body, timeout_s)
        problems = fields.object("problems")
        texts = {name: problems.long_text(name, 1 << 16) for name in problems.plain()}
        return NodeReply(ClusterConfig.parse(fields.object("config")), texts, fields.truth("is_running"))

    responses = query_other_nodes(directory, send, timeout_s)
    return responses.good, responses.problems


def latest_of_nodes(directory: ClusterDirectory, cause: str, *, needs_quorum: bool = True) -> ClusterConfig:
    """Returns the merged copies of all nodes that respond, in place of a register that cannot be read for this cause.

    Raises RegisterUnavailable if fewer than half of the nodes respond, including this one.
    """
    config = read_record(directory).config
    replies, silent = send_to_others(directory, ClusterConfig(), ROUND_S)
    if needs_quorum and 1 + len(replies) < quorum_size(1 + len(replies) + len(silent)):
        raise RegisterUnavailable(f"the store does not return it ({cause}), and {', '.join(silent)} do not respond")
    for reply in replies.values():
        config = config.merged(reply.config)
    return config


def self_correcting(directory: ClusterDirectory, config: ClusterConfig, silent: Collection[str]) -> set[str]:
    """Returns those of the nodes that have missed a change which certainly apply it before they serve again.

    If half of the nodes have missed it, they may be confirming each other's configuration
    (admin/node/config_follower.py).
    """
    nodes = connect(directory).members.nodes
    if len(silent) >= quorum_size(len(nodes)):
        return set()
    return {node.name for node in nodes if node.name in silent and node.id in config.nodes}


def receive(directory: ClusterDirectory, body: bytes) -> bytes:
    """Applies the configuration that another node has sent, and returns this node's NodeReply."""
    fields, files, record = Fields.parse(body, "body"), NodeFiles(directory), read_record(directory)
    config, edits = ClusterConfig.parse(fields), _edits_in(fields)
    if edits or (record.needs_reload and config.entries) or record.config.merged(config) != record.config:
        with files.locked():
            record = files.apply(config)
            previous = files.credentials().values if edits else {}
            if edits := without_revoked(applicable_edits(edits, config, record.config), previous):
                files.note_edited({name: previous.get(name) for name in edits})
                files.put_credentials(edits)
    files.wait_for_proxy()
    state = {"problems": dict(record.problems), "is_running": lock.is_held(directory.run)}
    return json.dumps({"config": record.config.to_json(), **state}).encode()


def _edits_in(body: Fields) -> dict[str, str | None]:
    """Raises BadFields for anything but valid lines of users, access keys and token keys."""
    if "edits" not in body:
        return {}
    fields, edits = body.object("edits"), {}
    for name in fields.names(ENTRIES_MAX):
        value = edits[name] = None if fields.plain()[name] is None else fields.long_text(name, VALUE_MAX)
        is_line = _NAME.fullmatch(name) and (value is None or (value.isprintable() and is_valid(name, value)))
        if not is_line or not is_credential(name) or name.startswith(ROOT_SECRET):
            raise BadFields(f"edits: {name!r:.80}: expected a valid line of a user, an access key or the token keys")
    return edits
