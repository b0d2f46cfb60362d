"""objstore-get-nodes: shows where the replicas of an account, container or object belong.

The command prints the partition, the hash, all primaries and the first handoffs, with shell commands that query each
server and list each directory. It reads a ring and swift.conf, and uses the network only with --head.
"""

import argparse
import json
import shlex
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.cli.tool import timestamp_argument, tool_main, tool_parser
from objstore.cli.tools.replica_heads import head_replicas, result_lines
from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.core.entries import entry_id, entry_name, key_of
from objstore.core.hashing import partition_of, suffix_of
from objstore.core.names import quoted
from objstore.core.wire.request import of_policy
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.storage import inspection

_EXAMPLE = """\
examples:
  objstore-get-nodes /etc/swift/object.ring.gz AUTH_test photos 2026/cat.jpg
  objstore-get-nodes /etc/swift/object.ring.gz AUTH_test/photos/2026/cat.jpg --all
  objstore-get-nodes /etc/swift/container.ring.gz AUTH_test photos --json
  objstore-get-nodes /etc/swift/object.ring.gz AUTH_test photos 2026/cat.jpg --head
  objstore-get-nodes /etc/swift/object.ring.gz -p 1234
  objstore-get-nodes -P silver AUTH_test photos cat.jpg

swift.conf is read from the ring file's directory.
Exit codes: 0 success; 2 usage error; 78 the ring or swift.conf cannot be used.
"""
DEFAULT_SWIFT_DIR = Path("/etc/swift")


@dataclass(frozen=True, slots=True)
class PartitionLocation:
    """The location of a partition in one ring.

    names: The account, container and object, as far as they were given.
    hash_hex: The hash of the name, or "" if no name was given.
    directory: The path below the drive. It ends at the partition if no name was given.
    """

    names: tuple[str, ...]
    partition: int
    hash_hex: str
    kind: str
    policy_index: int
    primaries: tuple[ReplicaLocation, ...]
    handoffs: tuple[ReplicaLocation, ...]

    @property
    def directory(self) -> str:
        if self.kind == "object":
            return inspection.location(self.policy_index, self.partition, self.hash_hex)
        below = f"/{suffix_of(self.hash_hex)}/{self.hash_hex}" if self.hash_hex else ""
        return f"{self.kind}s/{self.partition}{below}"

    def url(self, node: ReplicaLocation) -> str:
        ip, port = node.address
        host = f"[{ip}]" if ":" in ip else ip
        return f"http://{host}:{port}/{node.name}/{self.partition}/{quoted('/'.join(self.names))}"


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-get-nodes", "Show where the replicas of an account, container or object belong.", _EXAMPLE
    )
    parser.add_argument(
        "words", nargs="*", metavar="[RING] [ACCOUNT [CONTAINER [OBJECT]]]", help="or ACCOUNT/CONTAINER/OBJECT"
    )
    parser.add_argument(
        "-a", "--all", action="store_true", help="show all handoffs (default: as many as there are primaries)"
    )
    parser.add_argument("-p", "--partition", type=int, metavar="N", help="look up this partition instead of a name")
    parser.add_argument("-P", "--policy-name", metavar="NAME", help="use this policy's object ring instead of RING")
    parser.add_argument(
        "-d",
        "--swift-dir",
        type=Path,
        metavar="DIR",
        help=f"with -P: directory with the rings and swift.conf (default: {DEFAULT_SWIFT_DIR})",
    )
    parser.add_argument(
        "--version-id",
        type=timestamp_argument,
        metavar="ID",
        help="look up this version of the object",
    )
    parser.add_argument("--head", action="store_true", help="send a HEAD request to each server and print its response")
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    path, words = _ring_file(arguments)
    names = _names(words, arguments.partition is not None)
    if arguments.version_id is not None:
        if len(names) != 3:
            raise CommandError("--version-id needs the name of an object", code=USAGE)
        names = *names[:2], entry_name(names[2], arguments.version_id)
    try:
        ring = load(path)
    except RingFileError as error:
        raise CommandError(str(error)) from None
    found = _place(arguments, path, ring, names)
    swift_dir = arguments.swift_dir or path.parent
    if arguments.head:
        terminal.say(_heads(found, swift_dir, as_text=not arguments.json))
    elif arguments.json:
        terminal.say(json.dumps(as_json(found), indent=2))
    else:
        requires_key = bool(names) and load_cluster(swift_dir).traffic.requires_key
        terminal.say("\n".join(lines(found, head_command(path, swift_dir, names) if requires_key else "")))
    return OK


def _heads(placed: PartitionLocation, swift_dir: Path, *, as_text: bool) -> str:
    """Queries the primaries and the handoffs, and returns their responses as text or as JSON."""
    if not placed.names:
        raise CommandError("--head requires a name instead of a partition", code=USAGE)
    urls = [placed.url(node) for node in (*placed.primaries, *placed.handoffs)]
    headers = [of_policy(placed.policy_index)] if placed.kind == "object" else []
    results = head_replicas(urls, headers, LiveTraffic(swift_dir).open())
    if not as_text:
        responses = [{"url": url, **result} for url, result in zip(urls, results, strict=True)]
        return json.dumps({**as_json(placed), "responses": responses}, indent=2)
    titles = [url + "  [Handoff]" * (index >= len(placed.primaries)) for index, url in enumerate(urls)]
    return "\n\n".join("\n".join([title, *result_lines(each)]) for title, each in zip(titles, results, strict=True))


def head_command(ring_file: Path, swift_dir: Path, names: Sequence[str]) -> str:
    """Returns the shell command that queries the replicas of a name with the cluster key."""
    directory = [] if swift_dir == ring_file.parent else ["-d", str(swift_dir)]
    version_id = entry_id(names[2]) if len(names) == 3 else None
    if version_id is not None:
        directory, names = [*directory, "--version-id", version_id], [*names[:2], key_of(names[2])]
    return shlex.join(["objstore-get-nodes", "--head", *directory, "--", str(ring_file), *names])


def _ring_file(arguments: argparse.Namespace) -> tuple[Path, list[str]]:
    """Returns the ring file and the remaining arguments, which are the names."""
    if arguments.policy_name is None:
        if not arguments.words:
            raise CommandError("specify a ring file, or a policy with -P; see --help", code=USAGE)
        ring = Path(arguments.words[0])
        if not ring.name.endswith(".ring.gz") and not presence.is_reachable(ring):
            raise CommandError(
                f"{ring}: expected a ring file first, such as {DEFAULT_SWIFT_DIR}/object.ring.gz, or a policy with -P",
                code=USAGE,
            )
        return ring, arguments.words[1:]
    swift_dir = arguments.swift_dir or DEFAULT_SWIFT_DIR
    policy = load_cluster(swift_dir).policies.by_name(arguments.policy_name)
    if policy is None:
        raise CommandError(f"{swift_dir}/swift.conf has no policy named {arguments.policy_name!r}")
    return swift_dir / f"{policy.ring_name}.ring.gz", arguments.words


def _names(words: Sequence[str], has_partition: bool) -> tuple[str, ...]:
    names = tuple(words)
    if len(names) == 1:
        names = tuple(names[0].lstrip("/").split("/", 2))
        # Accept a path that was copied from a client's URL.
        if len(names) > 1 and names[0] in ("v1", "v1.0"):
            names = tuple(words[0].lstrip("/").split("/", 3)[1:])
    if len(names) > 3 or not all(names):
        raise CommandError("a name is ACCOUNT, ACCOUNT CONTAINER or ACCOUNT CONTAINER OBJECT", code=USAGE)
    if bool(names) == has_partition:
        raise CommandError("give either a name or a partition (-p)", code=USAGE)
    return names


def _place(arguments: argparse.Namespace, path: Path, ring: Ring, names: tuple[str, ...]) -> PartitionLocation:
    kind, policy_index = _kind_of(path)
    wanted = {"account": 1, "container": 2, "object": 3}[kind]
    if names and len(names) != wanted:
        raise CommandError(f"{path} is a ring of {kind}s: {wanted} names are needed, {len(names)} given", code=USAGE)
    if names:
        digest = load_cluster(arguments.swift_dir or path.parent).secrets.digest(*names)
        partition, hash_hex = partition_of(digest, 32 - ring.part_power), digest.hex()
    else:
        partition, hash_hex = arguments.partition, ""
        if not 0 <= partition < 1 << ring.part_power:
            raise CommandError(f"partition {partition}: {path} has 0 to {(1 << ring.part_power) - 1}", code=USAGE)
    return locate_partition(names, partition, hash_hex, kind, policy_index, ring, with_all_handoffs=arguments.all)


def locate_partition(
    names: tuple[str, ...],
    partition: int,
    hash_hex: str,
    kind: str,
    policy_index: int,
    ring: Ring,
    *,
    with_all_handoffs: bool = False,
) -> PartitionLocation:
    """Returns the primaries of a partition and an equal number of handoffs, or all handoffs on request."""
    primaries = ring.primaries(partition)
    handoffs = ring.handoffs(partition)
    chosen = tuple(handoffs if with_all_handoffs else islice(handoffs, len(primaries)))
    return PartitionLocation(names, partition, hash_hex, kind, policy_index, primaries, chosen)


def _kind_of(path: Path) -> tuple[str, int]:
    """Returns the kind (account, container or object) and the policy index from a ring file's name."""
    name = path.name.removesuffix(".ring.gz")
    kind, _, index = name.partition("-")
    if kind not in ("account", "container", "object") or (index and not index.isdigit()) or name == path.name:
        raise CommandError(f"{path}: expected account.ring.gz, container.ring.gz, object.ring.gz or object-N.ring.gz")
    return kind, int(index or 0)


def as_json(placed: PartitionLocation) -> dict[str, object]:
    """Returns the value that --json prints."""

    def of(node: ReplicaLocation, is_handoff: bool) -> dict[str, object]:
        ip, port = node.address
        return {
            "id": node.id, "ip": ip, "port": port, "device": node.name, "region": node.region, "zone": node.zone,
            "is_handoff": is_handoff, "directory": placed.directory,
            "url": placed.url(node) if placed.names else None,
        }  # fmt: skip

    nodes = [of(node, False) for node in placed.primaries] + [of(node, True) for node in placed.handoffs]
    names = dict(zip(("account", "container", "object"), placed.names, strict=False))
    return {**names, "partition": placed.partition, "hash": placed.hash_hex or None, "nodes": nodes}


def lines(placed: PartitionLocation, query: str = "") -> list[str]:
    """Returns the lines of the human-readable output. `query` is a head_command() that replaces the curl commands."""
    output = [
        f"{title:<12}{name}" for title, name in zip(("Account", "Container", "Object"), placed.names, strict=False)
    ]
    output += ["", f"{'Partition':<12}{placed.partition}", f"{'Hash':<12}{placed.hash_hex or '-'}", ""]
    nodes = [(node, "") for node in placed.primaries] + [(node, "  [Handoff]") for node in placed.handoffs]
    output += [f"Server:Port Device  {_address(node)} {node.name}{mark}" for node, mark in nodes]
    if query:
        output += ["", "# The servers require the cluster key, which curl cannot prove. Query them with:", query]
    elif placed.names:
        output += [
            "",
            *(
                f'curl -g -I "{placed.url(node)}"{_policy_header(placed)}{mark and "  # Handoff"}'
                for node, mark in nodes
            ),
        ]
    output += ["", "# Set DEVICE to that node's devices directory, e.g. export DEVICE=/srv/node"]
    if placed.kind == "object":
        output.append("# Small objects are packed. They have no directory, so ls cannot show them.")
    command = "objstore-object-info" if placed.kind == "object" and placed.names else "ls -lah"
    command += " ${DEVICE:-/srv/node}"
    output += [
        f'ssh {node.address[0]} "{command}/{node.name}/{placed.directory}"{mark and "  # Handoff"}'
        for node, mark in nodes
    ]
    return output


def _address(node: ReplicaLocation) -> str:
    ip, port = node.address
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def _policy_header(placed: PartitionLocation) -> str:
    return f' -H "{": ".join(of_policy(placed.policy_index))}"' if placed.kind == "object" else ""


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
