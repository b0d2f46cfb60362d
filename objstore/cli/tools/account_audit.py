"""objstore-account-audit NAME…: checks that all replicas of accounts, containers and objects exist and match.

The audit descends from the named account or container to the objects. It compares the listings of all replicas, and
then compares the replicas of every object that any listing contains. It only reads; replication repairs the
differences. Replicas may legitimately differ right after a write.
"""

import argparse
import hashlib
import json
import sys
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from itertools import islice
from pathlib import Path
from urllib.parse import unquote

from objstore.backend.peers.shard_lookup import ShardLookup, ShardsUnknown
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal, decode_input
from objstore.cli.tool import tool_main, tool_parser
from objstore.cli.tools.replica_probe import ReplicaProbe, ReplicaProbeResponse, tool_client, where
from objstore.cluster.local.identity import identity_of
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.policy import policy_directory
from objstore.core.wire.container_info import is_sharded
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG
from objstore.core.wire.header_values import count
from objstore.core.wire.object_change import REPLICATION
from objstore.core.wire.request import POLICY_INDEX, of_policy
from objstore.http.client.errors import PeerError
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.object.passes.audit.archive import ArchiveChecker
from objstore.ring.formats.ring_file import RingFileError
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster

_EXAMPLE = """\
examples:
  objstore-account-audit AUTH_test
  objstore-account-audit -e errors.txt AUTH_test/photos
  objstore-account-audit -c 25 -d < errors.txt

Names are percent-encoded, as in URLs.
Exit codes: 0 all replicas exist and match; 1 a replica is missing or differs, or a server did not respond;
2 usage error; 78 the rings or swift.conf cannot be used.
"""
RESPONSE_TIMEOUT_S = 30.0
_BATCH = 1000
_PIECE_BYTES = 1 << 16
_Names = tuple[str, ...]


@dataclass(slots=True)
class AccountAudit:
    """One run of the audit.

    downloads: Whether bodies are downloaded and verified against their ETag.
    checked: The number of accounts, containers and objects that were checked.
    """

    survey: ReplicaProbe
    concurrency: int
    downloads: bool
    pool: ConnectionPool
    checked: Counter[str] = field(default_factory=Counter)

    def audit(self, names: _Names) -> None:
        """Audits an account, container or object and everything in it. Raises RingFileError."""
        (self._account, self._container, self._one_object)[len(names) - 1](names)

    def _account(self, names: _Names) -> None:
        self.checked["accounts"] += 1
        for container, listed_by, responsive in self.survey.rows(names):
            self._note_absent((*names, container), "account listing", listed_by, responsive)
            self._container((*names, container))

    def _container(self, names: _Names) -> None:
        self.checked["containers"] += 1
        replies = self.survey.request_all(names, "HEAD")
        indexes = {reply.headers.get(POLICY_INDEX, "") for reply in replies if reply.is_success}
        if len(indexes) > 1:
            self.survey.note(names, None, f"the replicas have different storage policies: {', '.join(sorted(indexes))}")
        index = min((int(each) for each in indexes if each.isdecimal()), default=0)
        for database in (names, *self._shards(names, replies)):
            self._listed_objects(names, database, index)

    def _shards(self, names: _Names, replies: Sequence[ReplicaProbeResponse]) -> list[_Names]:
        if not any(is_sharded(reply.headers) for reply in replies):
            return []
        lookup = ShardLookup(self.survey.client, lambda: self.survey.ring("container"), self.survey.cluster.secrets)
        try:
            return [tuple(each.split("/")) for each in lookup.of("/".join(names)).in_use]
        except ShardsUnknown as error:
            self.survey.note(names, None, str(error))
            return []

    def _listed_objects(self, names: _Names, database: _Names, index: int) -> None:
        """Audits those objects of a container that one of its databases lists."""
        rows = self.survey.rows(database)
        while batch := list(islice(rows, _BATCH)):
            work = deque(((*names, name), {row.etag for row in listed_by.values()}) for name, listed_by, _ in batch)
            for name, listed_by, responsive in batch:
                self._note_absent((*names, name), "container listing", listed_by, responsive)
                if len({row.etag for row in listed_by.values()}) > 1:
                    self.survey.note(
                        (*names, name), None, "the container's replicas list this object with different ETags"
                    )
            self._audit_batch(work, index)

    def _one_object(self, names: _Names) -> None:
        replies = self.survey.found(names[:2], self.survey.request_all(names[:2], "HEAD"))
        index = next((reply.headers.get(POLICY_INDEX, "0") for reply in replies), "0")
        self._object(names, set(), int(index) if index.isdecimal() else 0)

    def _audit_batch(self, work: deque[tuple[_Names, set[str]]], policy_index: int) -> None:
        """Audits a batch of objects, at most `concurrency` at a time."""

        def run() -> None:
            while work:
                names, listed = work.popleft()
                self._object(names, listed, policy_index)

        for task in [green.spawn(run) for _ in range(min(self.concurrency, len(work)))]:
            task.join()

    def _object(self, names: _Names, listed: set[str], policy_index: int) -> None:
        """Audits one object. `listed` holds the ETags that the container listings report for it."""
        self.checked["objects"] += 1
        found = self.survey.found(names, self.survey.request_all(names, "HEAD", policy_index=policy_index))
        etags = {_bare_etag(reply.headers.get(OBJECT_ETAG) or reply.headers.get("etag", "")) for reply in found}
        if len(etags) > 1:
            self.survey.note(names, None, f"the replicas have different ETags: {', '.join(sorted(etags))}")
        elif etags and len(listed) == 1 and not etags & {_bare_etag(each) for each in listed}:
            # A manifest is listed with the ETag of its contents.
            if not any(ROW_ETAG in reply.headers for reply in found):
                self.survey.note(names, None, f"the ETag is {min(etags)}, but the listing has {min(listed)}")
        indexes = [reply.headers[FRAGMENT_INDEX] for reply in found if FRAGMENT_INDEX in reply.headers]
        if len(set(indexes)) < len(indexes):
            self.survey.note(names, None, f"several primaries have the same fragment index: {', '.join(indexes)}")
        if self.downloads:
            for reply in found:
                self._download(names, reply.node, _bare_etag(reply.headers.get("etag", "")), policy_index)

    def _download(self, names: _Names, node: ReplicaLocation, etag: str, policy_index: int) -> None:
        ring = self.survey.ring(policy_directory("object", policy_index))
        partition = ring.partition(self.survey.cluster.secrets.digest(*names))
        target = quoted(f"/{node.name}/{partition}/{'/'.join(names)}")
        ip, port = node.replication_address
        headers = [("Host", where(node).partition("/")[0]), of_policy(policy_index)]
        headers += [(title(REPLICATION), "true"), ("User-Agent", "account-audit"), ("Content-Length", "0")]
        digest, archive = hashlib.md5(usedforsecurity=False), None
        try:
            connection = self.pool.connect_new(ip, port, RESPONSE_TIMEOUT_S)
            try:
                connection.send_request("GET", target, headers, b"", timeout_s=RESPONSE_TIMEOUT_S)
                head = connection.read_head(RESPONSE_TIMEOUT_S)
                if FRAGMENT_INDEX in head.headers:
                    index, size = (count(head.headers, name) for name in (FRAGMENT_INDEX, "content-length"))
                    archive = ArchiveChecker(head.headers, index, size)
                while piece := connection.read_some(_PIECE_BYTES, RESPONSE_TIMEOUT_S):
                    digest.update(piece)
                    if archive is not None:
                        archive.update(piece)
            finally:
                connection.close()
        except PeerError as error:
            self.survey.note(names, node, f"cannot read the body: {error}")
            return
        if head.status != HTTPStatus.OK:
            self.survey.note(names, node, f"GET returned status {head.status}")
        elif archive is not None and archive.problem is not None:
            self.survey.note(names, node, f"the fragment archive is damaged: {archive.problem}")
        elif digest.hexdigest() != etag and (etag or archive is None):
            self.survey.note(names, node, f"the MD5 of the body is {digest.hexdigest()}, but the ETag is {etag}")

    def _note_absent(
        self, names: _Names, what: str, listed_by: Iterable[ReplicaLocation], responsive: Sequence[ReplicaLocation]
    ) -> None:
        present = set(listed_by)
        for node in responsive:
            if node not in present:
                self.survey.note(names, node, f"missing from this replica's {what}")


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-account-audit",
        "Check that all replicas of accounts, containers and objects exist and match.",
        _EXAMPLE,
    )
    parser.add_argument(
        "names",
        nargs="*",
        metavar="ACCOUNT[/CONTAINER[/OBJECT]]",
        help="what to audit (default: read names from standard input)",
    )
    parser.add_argument(
        "-c",
        "--concurrency",
        type=_count,
        default=50,
        metavar="N",
        help="number of objects to check concurrently (default: 50)",
    )
    parser.add_argument(
        "-r",
        "--ring-dir",
        type=Path,
        default=Path("/etc/swift"),
        metavar="DIR",
        help="directory with the rings and swift.conf (default: /etc/swift)",
    )
    parser.add_argument(
        "-e", "--errors", type=Path, metavar="FILE", help="write the names that have problems to FILE, one per line"
    )
    parser.add_argument("-d", "--download", action="store_true", help="also download the bodies and verify their MD5")
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    paths = [parse_path(text) for text in (arguments.names or _lines_of_stdin())]
    if not paths:
        raise CommandError("specify an account, or pass names on standard input; see --help", code=USAGE)
    cluster = load_cluster(arguments.ring_dir)
    identity = identity_of(cluster)
    survey = ReplicaProbe(cluster, tool_client(identity, "account-audit", RESPONSE_TIMEOUT_S))
    audit = AccountAudit(survey, arguments.concurrency, arguments.download, ConnectionPool(identity))
    try:
        for names in paths:
            audit.audit(names)
    except RingFileError as error:
        raise CommandError(str(error)) from None
    _print_report(audit, arguments, terminal)
    return FAILED if survey.problems else OK


def _print_report(audit: AccountAudit, arguments: argparse.Namespace, terminal: Terminal) -> None:
    problems = audit.survey.problems
    if arguments.json:
        checked = {kind: audit.checked[kind] for kind in ("accounts", "containers", "objects")}
        terminal.say(json.dumps({**checked, "problems": [asdict(each) for each in problems]}, indent=2))
    else:
        for each in problems:
            terminal.say(f"{quoted(each.path)}: {f'{each.where}: ' if each.where else ''}{each.text}")
        counts = ", ".join(f"{audit.checked[kind]} {kind}" for kind in ("accounts", "containers", "objects"))
        terminal.say(f"{counts} checked, {len(problems)} problems")
    if arguments.errors is not None:
        try:
            arguments.errors.write_text(
                "".join(f"{quoted(path)}\n" for path in dict.fromkeys(p.path for p in problems))
            )
        except OSError as error:
            raise CommandError(f"{arguments.errors}: cannot be written ({error.strerror})") from None


def parse_path(text: str) -> _Names:
    """Splits a path such as /v1/account/container/object or account/container into names. Raises CommandError."""
    names = tuple(unquote(text, errors="surrogateescape").strip("\n").lstrip("/").split("/", 3))
    if names[0] in ("v1", "v1.0"):
        names = names[1:]
    else:
        names = tuple("/".join(names).split("/", 2))
    while names and not names[-1]:
        names = names[:-1]
    if not names or not all(names):
        raise CommandError(f"{text!r}: expected ACCOUNT, ACCOUNT/CONTAINER or ACCOUNT/CONTAINER/OBJECT", code=USAGE)
    return names


def _lines_of_stdin() -> Iterator[str]:
    if sys.stdin is not None and not sys.stdin.isatty():
        yield from (line for line in decode_input(sys.stdin.read).split("\n") if line.strip())


def _bare_etag(etag: str) -> str:
    return etag.strip('"').partition(";")[0]


def _count(text: str) -> int:
    value = int(text)
    if not 1 <= value <= 1000:
        raise argparse.ArgumentTypeError(f"{text}: expected 1 to 1000")
    return value


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
