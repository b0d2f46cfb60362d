"""The options that select objstore and another S3 server, for the benchmarks that compare the two."""

import argparse
import tempfile
from collections.abc import Collection, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import SplitResult, urlsplit

from benchmarks.beside import USER, Server, listening, own_cluster
from benchmarks.load import LoadError


class Store(NamedTuple):
    server: Server
    user: str
    key: str


def parser_of(name: str, doc: str, groups: Collection[str], *, usual: str, runs: int) -> argparse.ArgumentParser:
    """Returns the parser of a benchmark. `usual` has the groups that it measures by default."""

    def chosen(text: str) -> list[str]:
        if unknown := [group for group in text.split(",") if group not in groups]:
            raise argparse.ArgumentTypeError(f"unknown group {unknown[0]}; choose from {', '.join(groups)}")
        return text.split(",")

    parser = argparse.ArgumentParser(prog=f"python -m benchmarks.{name}", description=doc.partition("\n")[0])
    for prefix, whose in (("--", "the other server"), ("--own-", "a running objstore cluster")):
        parser.add_argument(f"{prefix}endpoint", type=urlsplit, help=f"URL of {whose}, as http://HOST:PORT")
        parser.add_argument(f"{prefix}user", default="", help=f"access key for {whose}")
        parser.add_argument(f"{prefix}key", default="", help=f"secret key for {whose}")
        parser.add_argument(f"{prefix}pids", default="", help=f"process ids of {whose} (default: those on its port)")
    parser.add_argument("--drives", type=int, default=0, metavar="N", help="run objstore as one node with N drives")
    parser.add_argument("--erasure", default="", metavar="K+M", help="erasure scheme of objstore's policy")
    parser.add_argument("--only", type=chosen, default=usual, help=f"groups to measure, of {', '.join(groups)}")
    parser.add_argument("--runs", type=int, default=runs)
    parser.add_argument("--rest", type=float, default=15.0, metavar="SECONDS", help="idle period at the end")
    parser.add_argument("--dir", type=Path, help="parent directory of the cluster; use the other server's drive")
    return parser


def stores_of(options: argparse.Namespace, stack: ExitStack) -> list[Store]:
    """Returns the other server, if there is one, and then objstore. Raises LoadError."""
    peers = (
        [Store(running_server(options.endpoint, options.pids), options.user, options.key)] if options.endpoint else []
    )
    if options.own_endpoint:
        return [
            *peers,
            Store(running_server(options.own_endpoint, options.own_pids), options.own_user, options.own_key),
        ]
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="benchmark-", dir=options.dir))
    cluster, _ = own_cluster(Path(folder), options.drives, options.erasure)
    stack.callback(cluster.close)
    cluster.start()
    server = Server(cluster.address, lambda: [cluster.supervisor_pid, *cluster.pids()], ())
    return [*peers, Store(server, USER, cluster.key(USER))]


def with_descendants(pids: Sequence[int]) -> list[int]:
    found = list(pids)
    for pid in found:
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            with suppress(OSError):  # The thread has ended.
                found += [child for child in map(int, children.read_text().split()) if child not in found]
    return found


def running_server(endpoint: SplitResult, pids: str) -> Server:
    address = endpoint.hostname or "", endpoint.port or 80
    found = with_descendants([int(pid) for pid in pids.split(",") if pid] or listening(address[1]))
    if not found:
        raise LoadError(f"no process of this machine listens on {endpoint.geturl()}; give its process ids")
    return Server(address, lambda: found, ())
