"""Creation of the first node of a multi-node cluster, for `objstore init DIR --zone Z --drives …`.

The first node is the ring coordinator until another node takes over (cluster/agent/succession.py). As in
cluster/setup/init.py, all files are written to a draft directory that is then renamed to DIR/etc.
"""

import secrets
import shutil
import time
from dataclasses import dataclass, replace

from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.setup import drive_weights, node_layout
from objstore.cluster.setup.drives import NodeDrives, check_data
from objstore.cluster.setup.ini_templates import Admin
from objstore.cluster.setup.init import (
    InitError,
    InitPlan,
    check_directory,
    check_plan,
    check_written,
    first_admin,
    write_new,
    write_rings,
    write_shared,
)
from objstore.cluster.setup.new_rings import NewNode
from objstore.cluster.state import members
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.trust import certificate
from objstore.cluster.trust import join_token as token
from objstore.cluster.trust.certificate import Certificate
from objstore.cluster.trust.cluster_key import KEY_FILE, ClusterKey, new_key
from objstore.cluster.trust.join_token import Token
from objstore.cluster.trust.token_store import TokenStore
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address, is_free

AGENT_PORT = 6199
_NODE_ID_BYTES = 8
_CLUSTER_ID_BYTES = 16


@dataclass(frozen=True, slots=True)
class FirstNode:
    """The options for the first node.

    ip: The address at which other nodes reach it.
    rsync_port: The rsync port of every node in the cluster. 0 selects the first free port after the storage servers.
    weight: The weight of each drive. None weights the drives by size.
    """

    zone: str
    drives: NodeDrives
    ip: str
    agent_port: int
    rsync_port: int = 0
    weight: int | None = None


def initialise(directory: ClusterDirectory, plan: InitPlan, node: FirstNode, fs: Fs) -> tuple[Admin, Token]:
    """Creates a cluster of one node, and returns its first user and a join token for the second node.

    `plan.nodes` is ignored. Raises InitError, DriveError or MembersError, in which case no cluster has been created.
    """
    assert not directory.exists, "never overwrite a cluster"
    check_directory(directory.root, fs)
    members.checked_zone(node.zone)
    if not is_free((node.ip, node.agent_port)):
        raise InitError(
            f"{format_address((node.ip, node.agent_port))}: the address is in use or does not belong to this machine; "
            "choose "
            "another with --ip or --agent-port"
        )
    check_plan(plan)
    draft = directory.root / ".init"
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(mode=0o700)
    try:
        admin = first_admin()
        write_shared(draft, plan, admin)
        check_written(draft)
        check_data(node.drives, load_cluster(draft).secrets)
        identity = certificate.new()
        cluster = _members(node, plan, identity)
        write_new(draft / KEY_FILE, ClusterKey(new_key()).text() + "\n", 0o600)
        node_layout.write_identity(draft, identity)
        node_layout.write_node(draft, cluster.holding, cluster, node.drives)
        me = cluster.holding
        weights = drive_weights.weights_of(node.drives.paths, node.weight)
        new = NewNode(me.name, me.zone_number, me.ip, me.ports["object"], node.drives.names, weights)
        write_rings(draft, plan, [new], may_grow=True)
        members.write(draft, cluster, fs)
        join_token = token.new(identity.fingerprint, format_address((node.ip, node.agent_port)))
        TokenStore(draft, fs).add(join_token, int(time.time()))
        draft.chmod(0o755)
        fs.rename_durable(str(draft), str(directory.etc))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return admin, join_token


def new_id() -> str:
    """Returns a random node id."""
    return secrets.token_hex(_NODE_ID_BYTES)


def _members(node: FirstNode, plan: InitPlan, identity: Certificate) -> Members:
    first_port = node_layout.free_ports(node.ip, plan.base_port)
    ports = {kind: first_port + offset for offset, kind in enumerate(STORAGE_KINDS)}
    rsync_port = node.rsync_port or node_layout.free_ports(node.ip, first_port + len(STORAGE_KINDS), 1)
    me = ClusterMember(
        new_id(),
        "n1",
        node.zone,
        members.zone_number(node.zone, ()),
        node.ip,
        node.agent_port,
        identity.fingerprint,
        ports,
    )
    empty = Members(secrets.token_hex(_CLUSTER_ID_BYTES), 1, 0, me.id, rsync_port, (), weights_by_size=True)
    return replace(empty.with_node(me), version=1)
