"""The layout of a cluster directory, which `objstore up DIR` runs.

    DIR/etc/swift.conf                    hash secrets and storage policies (0600)
    DIR/etc/proxy-server.conf             the proxy, its users and token keys (0600)
    DIR/etc/keymaster.conf                the root secrets of encrypted objects, if there is a proxy (0600)
    DIR/etc/console.conf                  the browser console, if there is a proxy
    DIR/etc/<node>/{account,container,object}-server.conf
    DIR/etc/cluster.json, agent.*, …      files of a multi-node cluster (cluster/setup/node_layout.py)
    DIR/etc/*.ring.gz, *.builder          the rings and their builders
    DIR/nodes/<node>/<device>/            the data (doc/formats/names.md), unless the drives are elsewhere
    DIR/log/<role>-<node>.log             logs, rotated by size
    DIR/log/changes.log                   the journal of administrative changes (admin/journal.py)
    DIR/cache/<node>/*.recon              the daemons' reports of their passes
    DIR/cache/confirmed-time              the last confirmed time (cluster/local/time_record.py)
    DIR/cache/requests.day                the proxy's request statistics for the last 24 hours
    DIR/cache/usage.db                    the proxy's requests by user and bucket (storage/db/usage_ledger.py)
    DIR/cache/records/                    the recent records of requests and commands (0700)
    DIR/cache/recent-logs/                with --log stdout, the latest lines of each log, for `objstore logs`
    DIR/run/                              the supervisor's control socket and lock (0700)

A cluster exists if DIR/etc exists. Init writes everything to a draft directory and renames it to DIR/etc last.
"""

import os
from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.disk import presence
from objstore.runtime.disk.minio_drives import OWN_FOLDER

STORAGE_KINDS = ("object", "container", "account")
DEVICE = "d1"
MEMBERS_FILE = "cluster.json"
ON_DRIVE = ".objstore"
"""The name of the directory that `objstore server` keeps on a drive, or of a link to it."""
KEY_ON_DRIVE = f"{ON_DRIVE}-key"
"""The file from which `objstore server` restores a directory that is on none of its drives."""
_TEMPORARY_PREFIX = "objstore-of-user-"


@dataclass(frozen=True, slots=True)
class ClusterDirectory:
    """The paths in one cluster directory. This class neither opens nor creates files."""

    root: Path

    @classmethod
    def named(cls, path: Path) -> ClusterDirectory:
        """Returns the directory that a user means by a path, resolved so that all processes use the same name.

        The path of a drive stands for the directory that `objstore server` uses for it.
        """
        root = Path(os.path.realpath(os.path.expanduser(path)))
        places = (root / ON_DRIVE, root / OWN_FOLDER / ON_DRIVE)
        found = (each for each in places if presence.is_dir(each / "etc"))
        own = (each for each in found if not (presence.is_symlink(each) and is_squatted(each.readlink().parent)))
        return cls(next((each.resolve() for each in own), root))

    @classmethod
    def is_named_by(cls, word: Path) -> bool:
        """Returns whether a word that may also mean something else is the path of a cluster that this user can see."""
        try:
            return cls.named(word).exists
        except OSError:  # After sudo, the working directory is often closed.
            return False

    @property
    def etc(self) -> Path:
        return self.root / "etc"

    @property
    def nodes(self) -> Path:
        return self.root / "nodes"

    @property
    def log(self) -> Path:
        return self.root / "log"

    @property
    def run(self) -> Path:
        return self.root / "run"

    @property
    def buckets_pending(self) -> Path:
        """A file that exists until the buckets that `objstore up --buckets` names have been created."""
        return self.run / "buckets.pending"

    def cache(self, node: str) -> Path:
        """Returns the directory of a node's recon cache."""
        return self.root / "cache" / node

    @property
    def request_history(self) -> Path:
        """The file with the local proxy's request statistics for the last 24 hours
        (http/telemetry/request_history.py)."""
        return self.root / "cache" / "requests.day"

    @property
    def usage_ledger(self) -> Path:
        return self.root / "cache" / "usage.db"

    @property
    def recent_records(self) -> Path:
        """The directory of the spool of records (cluster/activity/node_records.py)."""
        return self.root / "cache" / "records"

    @property
    def recent_logs(self) -> Path:
        return self.root / "cache" / "recent-logs"

    @property
    def exists(self) -> bool:
        return presence.is_dir(self.etc)

    @property
    def is_drive(self) -> bool:
        """Whether the path is a drive of `objstore server`, whose directory is gone until its next start."""
        return presence.exists(self.root / KEY_ON_DRIVE)

    def describe_absence(self) -> str:
        """Returns the message for a directory that has no cluster."""
        if self.is_drive:
            return f"{self.root}: is a drive of a stopped store; start that with objstore server and all its drives"
        return f"{self.root}: no cluster here; create one with: objstore up {self.root}"

    @property
    def is_disposable(self) -> bool:
        """Whether `objstore server` keeps this directory off its drives, and expects to lose it with its container."""
        return self.root.name.startswith(f"{ON_DRIVE}-")

    @property
    def swift_conf(self) -> Path:
        return self.etc / "swift.conf"

    @property
    def proxy_conf(self) -> Path:
        """The proxy's ini file, or its conf.d directory if that exists."""
        return _file_or_directory(self.etc / "proxy-server.conf")

    @property
    def console_conf(self) -> Path:
        return _file_or_directory(self.etc / "console.conf")

    @property
    def has_proxy(self) -> bool:
        """Whether the directory should run a proxy. Only a node of a multi-node cluster may lack the proxy's file."""
        return presence.exists(self.proxy_conf) or not presence.exists(self.members_file)

    @property
    def members_file(self) -> Path:
        """The members file, which exists only on a node of a multi-node cluster (cluster/state/members.py)."""
        return self.etc / MEMBERS_FILE

    def server_conf(self, node: str, kind: str) -> Path:
        """Returns the ini file, or conf.d directory, of a node's object, container or account server."""
        return _file_or_directory(self.etc / node / f"{kind}-server.conf")

    def node_names(self) -> list[str]:
        """Returns the subdirectories of etc that contain a server's configuration, in natural order (n2 before n10)."""
        found = {path.parent.name for path in presence.matching(self.etc, "*/*-server.conf*")}
        return sorted(found, key=lambda name: (len(name), name))

    def log_file(self, role: str, node: str) -> Path:
        return self.log / (f"{role}-{node}.log" if node != "-" else f"{role}.log")


def temporary_state_folder(parent: Path) -> Path:
    """Returns the folder in /var/tmp or a similar place that holds the directories of a user without a home."""
    return parent / f"{_TEMPORARY_PREFIX}{os.geteuid()}"


def is_squatted(folder: Path) -> bool:
    """Returns whether a folder has the name of one user's temporary_state_folder(), but belongs to another user."""
    try:
        is_temporary = folder.name.startswith(_TEMPORARY_PREFIX)
        return is_temporary and folder.name != f"{_TEMPORARY_PREFIX}{folder.lstat().st_uid}"
    except OSError:
        return False


def _file_or_directory(file: Path) -> Path:
    directory = file.with_name(f"{file.name}.d")
    return directory if presence.is_dir(directory) else file
