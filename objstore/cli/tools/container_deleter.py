"""objstore-container-deleter: queues a container's objects for background deletion by the expirers.

The command adds an entry to the expirers' queue (core/wire/expiry_queue.py) for each object in the listing. The entry
deletes the object as of its timestamp, so an object that was written later is kept. Only the object itself is deleted.
For a large object that is the manifest. In a versioned container, the key is left without a current object, and every
version that has an id is kept.

See doc/formats/objects.md.
"""

import argparse
import json
import sys
from collections.abc import Iterator
from pathlib import Path

from objstore.admin.node.assembly import internal_pipeline
from objstore.backend.peers.queue_rows import QueueRows, direct_client
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import timestamp_argument, tool_main, tool_parser
from objstore.cluster.local.identity import identity_of
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.http.client.peer_identity import calling_as, current_identity
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import PAGES_AT_MOST, InternalClient, ListingFailed
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.inifile import IniFile

_EXAMPLE = """\
example:
  objstore-container-deleter AUTH_photos old                     delete all objects that are in the container now
  objstore-container-deleter AUTH_photos logs --prefix 2024/     delete only the names with this prefix
  objstore-container-deleter AUTH_photos logs --marker 2024/07   resume after this name

Objects written after TIMESTAMP are kept. The container is also kept; delete it when it is empty.
Exit codes: 0 all objects were queued; 1 some were not (the output shows how to resume); 78 swift.conf or a ring cannot
be used.
"""


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-container-deleter", "Queue a container's objects for deletion in the background.", _EXAMPLE
    )
    parser.add_argument("account", type=_name, metavar="ACCOUNT")
    parser.add_argument("container", type=_name, metavar="CONTAINER")
    parser.add_argument("--prefix", default="", help="only objects whose names start with this prefix")
    parser.add_argument("--marker", default="", help="only names that sort after this one")
    parser.add_argument("--end-marker", default="", help="only names that sort before this one")
    parser.add_argument(
        "--timestamp", type=timestamp_argument, metavar="TIMESTAMP", help="timestamp of the deletion (default: now)"
    )
    parser.add_argument(
        "-d", "--swift-dir", type=Path, default=Path("/etc/swift"), metavar="DIR",
        help="directory with swift.conf and the rings (default: %(default)s)",
    )  # fmt: skip
    parser.add_argument(
        "--config", default="", metavar="FILE", help="the internal-client.conf to use, if one is needed"
    )
    parser.add_argument("--json", action="store_true", help="print the result as one JSON object")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    cluster = load_cluster(arguments.swift_dir)
    try:
        ring = load(arguments.swift_dir / "container.ring.gz")
    except RingFileError as error:
        raise CommandError(str(error)) from None
    green.patch_sockets()
    with calling_as(identity_of(cluster)):
        app = internal_pipeline(IniFile(arguments.swift_dir, {}), arguments.swift_dir, arguments.config)
        rows = QueueRows(direct_client(current_identity()), lambda: ring, cluster.secrets)
    client = InternalClient(app, "objstore container-deleter")
    queue = _Queue(arguments, cluster, rows)
    path = f"/v1/{arguments.account}/{arguments.container}"
    _require_container(client, path)
    try:
        for names in _pages(client, path, arguments):
            if not queue.add(names):
                return _print_result(
                    queue, arguments, terminal, "a majority of the queue's servers did not accept the entries"
                )
    except ListingFailed as error:
        return _print_result(queue, arguments, terminal, str(error))
    return _print_result(queue, arguments, terminal)


class _Queue:
    """The writer of queue entries. `count` is the number of queued objects, and `last` is the name of the last one."""

    def __init__(self, arguments: argparse.Namespace, cluster: Cluster, rows: QueueRows) -> None:
        self._names = (arguments.account, arguments.container)
        self._clock = SystemClock()
        self._at: Timestamp = arguments.timestamp or self._clock.now()
        self._queue = ExpiryQueue(cluster.secrets)
        self._rows = rows
        self.count = 0
        self.last = ""

    def add(self, names: list[str]) -> bool:
        """Queues a page of names and returns whether it was accepted.

        Pages must be added in order, so that `last` is the resume marker. Queuing an entry twice is harmless.
        """
        by_container: dict[str, list[ContainerUpdate]] = {}
        # The rows carry the current time, because the same entry may have been queued and removed before.
        now = self._clock.now()
        for name in names:
            row = self._queue.deletion(self._at, (*self._names, name), now)
            by_container.setdefault(row.container, []).append(row)
        for rows in by_container.values():
            if not self._rows.add_many(rows):
                return False
        self.count += len(names)
        self.last = names[-1]
        return True


def _require_container(client: InternalClient, path: str) -> None:
    response = client.request("HEAD", path)
    response.discard()
    if response.status == HTTPStatus.NOT_FOUND:
        raise CommandError(f"{printable(path)}: no such container", code=FAILED)
    if not response.is_success:
        raise CommandError(f"{printable(path)}: the cluster returned status {response.status}", code=FAILED)


def _pages(client: InternalClient, path: str, arguments: argparse.Namespace) -> Iterator[list[str]]:
    marker, page_count = arguments.marker, PAGES_AT_MOST
    while page_count == PAGES_AT_MOST:
        page_count = 0
        for page in client.pages(path, arguments.end_marker, marker=marker, prefix=arguments.prefix):
            page_count += 1
            names = [str(row["name"]) for row in page.rows]
            marker = names[-1]
            yield names


def _print_result(queue: _Queue, arguments: argparse.Namespace, terminal: Terminal, problem: str = "") -> int:
    if problem:
        terminal.report_problem(f"{problem}; resume with: --marker {json.dumps(queue.last or arguments.marker)}")
    if arguments.json:
        terminal.say(json.dumps({"queued": queue.count, "last": queue.last, "is_complete": not problem}))
    else:
        terminal.say(f"{queue.count} objects queued for deletion")
    return FAILED if problem else OK


def _name(text: str) -> str:
    if not text or "/" in text:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a name without a slash")
    return text


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
