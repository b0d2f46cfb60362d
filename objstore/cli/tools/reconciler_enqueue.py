"""objstore-reconciler-enqueue: queues one object for the container reconciler, as the container replicator would.

The command writes one row of the queue .misplaced_objects to its container servers. It is for an object that an
operator knows to be in the wrong storage policy, and whose row was queued long ago or never.
"""

import argparse
import sys
from collections.abc import Iterable
from pathlib import Path

from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.queue_rows import QueueRows, direct_client
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import timestamp_argument, tool_main, tool_parser
from objstore.cluster.local.identity import identity_of
from objstore.container.passes.reconcile.plan import DELETE_TYPE, PUT_TYPE, entry_name, queue_container
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.storage.db.container.misplaced import QUEUE_ACCOUNT, QUEUE_POLICY

_EXAMPLE = """\
example:
  objstore-reconciler-enqueue 2 /AUTH_test/photos/cat.jpg 1795238510.65661

This queues an object that was written with policy 2 at that time. The reconciler moves it to its container's policy,
or finds that there is nothing to do.
Exit codes: 0 queued; 1 no majority of the servers accepted the entry; 78 swift.conf or the ring cannot be used.
"""


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-reconciler-enqueue", "Queue one object for the container reconciler.", _EXAMPLE)
    parser.add_argument(
        "policy_index", type=_index, metavar="POLICY", help="index of the policy that the object was written with"
    )
    parser.add_argument(
        "path", type=_names, metavar="/ACCOUNT/CONTAINER/OBJECT", help="the object's path, not percent-encoded"
    )
    parser.add_argument("timestamp", type=timestamp_argument, metavar="TIMESTAMP", help="timestamp of the write")
    parser.add_argument(
        "-X", "--op", choices=("PUT", "DELETE"), default="PUT", help="method of the write (default: PUT)"
    )
    parser.add_argument(
        "-f", "--force", action="store_true", help="queue the object even if an earlier entry was already processed"
    )
    parser.add_argument(
        "-d", "--swift-dir", type=Path, default=Path("/etc/swift"), metavar="DIR",
        help="directory with swift.conf and the rings (default: %(default)s)",
    )  # fmt: skip
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    cluster = load_cluster(arguments.swift_dir)
    if cluster.policies.by_index(arguments.policy_index) is None:
        raise CommandError(f"policy {arguments.policy_index}: not in {arguments.swift_dir}/swift.conf")
    try:
        ring = load(arguments.swift_dir / "container.ring.gz")
    except RingFileError as error:
        raise CommandError(str(error)) from None
    green.patch_sockets()
    at: Timestamp = arguments.timestamp
    queue = queue_container(at)
    name = entry_name(arguments.policy_index, *arguments.path)
    rows = QueueRows(direct_client(identity_of(cluster)), lambda: ring, cluster.secrets)
    queued_at = SystemClock().now() if arguments.force else at
    content_type = DELETE_TYPE if arguments.op == "DELETE" else PUT_TYPE
    replies = rows.add(
        ContainerUpdate("PUT", QUEUE_ACCOUNT, queue, name, QUEUE_POLICY, queued_at, 0, content_type, at.internal)
    )
    if _count_accepted(replies, terminal) < majority(len(replies)):
        terminal.report_problem(f"{name}: not queued by a majority of its servers")
        return FAILED
    terminal.say(f"{QUEUE_ACCOUNT}/{queue}/{name}: queued")
    return OK


def _count_accepted(replies: Iterable[Reply | NodeFailure], terminal: Terminal) -> int:
    """Returns the number of servers that stored the entry, and reports the failures of the others."""
    accepted = 0
    for reply in replies:
        if not isinstance(reply, Reply):
            terminal.report_problem(reply.reason)
        elif not reply.is_success:
            terminal.report_problem(f"{name_of(reply.node)}: {reply.status}")
        else:
            accepted += 1
    return accepted


def _index(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise argparse.ArgumentTypeError(f"{text!r}: expected the index of a storage policy")
    return int(text)


def _names(text: str) -> tuple[str, str, str]:
    parts = text.split("/", 3)
    if len(parts) != 4 or parts[0] or not all(parts[1:]):
        raise argparse.ArgumentTypeError(f"{text!r}: expected /account/container/object")
    return parts[1], parts[2], parts[3]


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
