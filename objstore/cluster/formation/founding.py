"""Creation of a cluster whose first rings already contain the drives of all peers, so that no data has to move.

The files are written to a draft directory, and its rename to DIR/etc creates the cluster.
"""

import secrets
import shutil
from collections.abc import Sequence
from dataclasses import replace

from objstore.cluster.agent.admission import Applicant
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.formation.peer_list import short_name
from objstore.cluster.setup import node_layout
from objstore.cluster.setup.drives import NodeDrives, check_data
from objstore.cluster.setup.init import InitPlan, check_written, first_admin, write_new, write_rings, write_shared
from objstore.cluster.setup.new_rings import NewNode
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import ClusterMember, Members, MembersError
from objstore.cluster.trust.certificate import Certificate
from objstore.cluster.trust.cluster_key import KEY_FILE, ClusterKey, new_key
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

_CLUSTER_ID_BYTES = 16


def found_cluster(
    directory: ClusterDirectory,
    plan: InitPlan,
    applicants: Sequence[Applicant],
    identity: Certificate,
    drives: NodeDrives,
    fs: Fs,
) -> Members:
    """Creates the directory of the first applicant, which has `identity` and `drives` and becomes the coordinator.

    Raises InitError, DriveError, MembersError or OSError, in which case no cluster has been created.
    """
    assert not directory.exists, "never overwrite a cluster"
    members = _members(applicants, plan.base_port + len(STORAGE_KINDS))
    nodes = [
        NewNode(node.name, node.zone_number, node.ip, node.ports["object"], tuple(each.drives), each.drives)
        for node, each in zip(members.nodes, applicants, strict=True)
    ]
    draft = directory.root / ".init"
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(mode=0o700)
    try:
        write_shared(draft, plan, first_admin())
        check_written(draft)
        check_data(drives, load_cluster(draft).secrets)
        write_new(draft / KEY_FILE, ClusterKey(new_key()).text() + "\n", 0o600)
        node_layout.write_identity(draft, identity)
        node_layout.write_node(draft, members.holding, members, drives)
        write_rings(draft, _with_replicas_at_most(plan, len(nodes)), nodes)
        members_file.write(draft, members, fs)
        draft.chmod(0o755)
        fs.rename_durable(str(draft), str(directory.etc))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return members


def name_and_zone(host: str, members: Members) -> tuple[str, str]:
    """Returns the name and the zone of a new node. The name is the host's first label if possible, and each node has a
    zone of its own."""
    try:
        name = members_file.checked_name(short_name(host))
    except MembersError:
        name = ""
    if not name or any(node.name == name for node in members.nodes):
        name = members_file.free_name(members)
    return name, name


def _members(applicants: Sequence[Applicant], rsync_port: int) -> Members:
    members = Members(secrets.token_hex(_CLUSTER_ID_BYTES), 1, 0, applicants[0].id, rsync_port, (), True)
    for each in applicants:
        name, zone = name_and_zone(each.ip, members)
        number = members_file.zone_number(zone, members.nodes)
        node = ClusterMember(each.id, name, zone, number, each.ip, each.agent_port, each.fingerprint, each.ports)
        members = members.with_node(node)
    return replace(members, version=1)


def _with_replicas_at_most(plan: InitPlan, node_count: int) -> InitPlan:
    policies = tuple(
        policy if policy.erasure else replace(policy, replicas=min(policy.replicas, node_count))
        for policy in plan.policies
    )
    return replace(plan, replicas=min(plan.replicas, node_count), policies=policies)
