"""The check with which a node that already belongs to a cluster starts.

The check needs no peer to respond, so a cluster can restart in any order. It stops a directory that the cluster has
replaced. Such a directory lacks the writes that its replacement acknowledged, although its drives claim to be in sync.
"""

import shlex
from collections.abc import Iterator, Sequence
from functools import partial

from objstore.cluster.agent.client import connect
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.greeting import MemberPeer, UnknownPeer, greet
from objstore.cluster.formation.secret import PeerKey
from objstore.cluster.state.members import MembersError
from objstore.runtime.concurrency.timed_calls import call_with_timeout

_QUERY_S = 3.0


def check_returning(directory: ClusterDirectory, peers: Sequence[str], key: PeerKey) -> Iterator[str]:
    """Yields warnings about the list of peers and the secret. Raises MembersError if the node must not start."""
    client = connect(directory)
    me, members = client.me, client.members
    others = [node for node in members.nodes if node.id != me.id]
    states = call_with_timeout({node.ip: partial(greet, node.ip, node.agent_port, key) for node in others}, _QUERY_S)
    for host, state in states.items():
        if isinstance(state, UnknownPeer) and state.has_other_secret:
            yield state.reason
        if not isinstance(state, MemberPeer):
            continue
        theirs = state.members
        is_newer = theirs.cluster == members.cluster and theirs.term_and_version > members.term_and_version
        if is_newer and theirs.by_fingerprint(me.fingerprint) is None:
            etc = shlex.quote(str(directory.etc))
            raise MembersError(
                f"{directory.root}: according to {host}, the cluster has removed this node or replaced it with another "
                f"directory; to add it again, run: mv {etc} {etc}.old, and start it again"
            )
        if theirs.cluster != members.cluster:
            yield f"{host} belongs to a different cluster from this node; check that both have the right volume"
    missing = [node.ip for node in members.nodes if node.ip not in peers]
    if missing:
        yield (
            f"--peers does not list {', '.join(missing)}, but a shorter list removes no node; to remove one, run: "
            "objstore node drain --cluster DIR NODE, and then objstore node remove --cluster DIR NODE"
        )
