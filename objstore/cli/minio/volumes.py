"""The drives and the peers that MinIO's arguments name, and the folders on those drives that stand for buckets."""

import os
import re
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from objstore.cli.environment import refuse_comment
from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.formation import peer_list
from objstore.core.ellipses import NAMES_MAX, expanded
from objstore.core.errors import DomainError
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.minio_drives import minio_refusal
from objstore.runtime.process import expendable

_is_of_peers_drive = re.compile(
    r"(objects|tmp)(-[0-9]+)?|accounts|containers|quarantined|identity|configuration|votes|untold|settings|damaged|layout"
).fullmatch
"""The folders of a drive (doc/formats/names.md) that could be buckets. A node with peers has them at the top."""


@dataclass(frozen=True, slots=True)
class MinioVolumes:
    """The drives of each host. The host is "" for plain paths.

    port: The port in the URLs, or 0 if they have none.
    is_https: Whether the URLs ask for TLS between the nodes.
    """

    drives: Mapping[str, Sequence[Path]]
    port: int
    is_https: bool

    @property
    def peers(self) -> list[str]:
        return list(self.drives) if len(self.drives) > 1 else []

    def own_drives(self, peer_name: str) -> Sequence[Path]:
        """Returns this machine's drives. `peer_name` is its host, or "" to search for that. Raises CommandError."""
        first, *others = self.drives.values()
        if all(each == first for each in others):
            return first
        try:
            # The search needs threads, which the supervisor must not have when it forks.
            host = peer_name or expendable.result_of(
                lambda: peer_list.own_entry(peer_list.resolve(self.peers), socket.gethostname())
            )
            return self.drives[host.lower()]
        except DomainError, KeyError:
            raise CommandError(
                f"the hosts have different drives; set OBJSTORE_PEER_NAME to this one of {', '.join(self.peers)}"
            ) from None


def parse_volumes(words: Sequence[str]) -> MinioVolumes:
    """Parses paths or URLs with ranges. Raises CommandError."""
    drives: dict[str, list[Path]] = {}
    kinds: set[tuple[str, int]] = set()
    for word in words:
        try:
            refuse_comment(f" {word} ")  # systemd splits $MINIO_VOLUMES into arguments, with any comment.
            for text in expanded(word):
                scheme, host, port, path = _parts(text)
                if path in drives.setdefault(host, []):
                    raise ValueError(f"{path} is named twice" + (", and one host runs one node" if port else ""))
                drives[host].append(path)
                kinds.add((scheme, port))
            if len(kinds) > 1:
                raise ValueError("expected only paths, or only URLs with the same scheme and port")
            if sum(map(len, drives.values())) > NAMES_MAX:
                raise ValueError(f"expected at most {NAMES_MAX} drives")
        except (ValueError, DomainError) as error:
            raise CommandError(f"{word!r:.200}: {error}", code=USAGE) from None
    if not kinds:
        raise CommandError("expected a drive, as in objstore server /data, or MINIO_VOLUMES", code=USAGE)
    ((scheme, port),) = kinds
    return MinioVolumes(drives, port, scheme == "https")


def _parts(text: str) -> tuple[str, str, int, Path]:
    """Returns the scheme, the host, the port and the path of one drive. Raises ValueError or PeerListError."""
    if "://" not in text:
        if not text.strip() or Path(text) == Path("/"):
            raise ValueError("expected the path of a drive")
        return "", "", 0, Path(os.path.abspath(os.path.expanduser(text)))
    url = urlsplit(text)
    if url.scheme not in ("http", "https") or not url.path.strip("/") or url.query or url.fragment or url.username:
        raise ValueError("expected http://HOST[:PORT]/PATH")
    return url.scheme, peer_list.parse_peer(url.hostname or ""), url.port or 0, Path(os.path.normpath(url.path))


def folder_buckets(drives: Sequence[Path], warn: Callable[[str], None], *, has_peers: bool) -> Iterator[str]:
    """Yields the names of the folders on the drives, which MinIO regards as buckets. No folder is changed."""
    for drive in drives:
        if minio_refusal(drive):
            continue
        with suppress(OSError):  # The start reports a drive that is missing or unreadable.
            for folder in sorted(each for each in drive.iterdir() if presence.is_dir(each)):
                name = folder.name
                if not is_bucket_name(name) or name == LINKED_DATA or (has_peers and _is_of_peers_drive(name)):
                    continue
                if is_reserved(name):
                    warn(f"warning: {folder} does not become a bucket, because that name is reserved")
                    continue
                yield name
                if next(folder.iterdir(), None):
                    warn(f"warning: the files in {folder} are not objects; upload them with objstore cp")
