"""The traffic settings in a node's swift.conf, as `objstore traffic` reads and changes them, locally or by an agent.

Running processes follow the file (cluster/trust/live_traffic.py), so a change needs no reload.
"""

import json
import os
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import IniEditor, encoded_like, read_text
from objstore.cluster.local.servers import PROXY_NODE, scan_servers
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.cluster.trust.live_traffic import read_policy
from objstore.cluster.trust.rsync_access import SECRETS_FILE, write_access
from objstore.core.addresses import is_loopback
from objstore.core.traffic import HostNetwork, TrafficMode
from objstore.runtime.config.cluster import FILE_NAME, OWN_SECTION, TRAFFIC_KEY, load_cluster
from objstore.runtime.config.server import ADMIT_ALL, networks
from objstore.runtime.disk.fs import Fs

TEXT_MAX = 1 << 16
_EVERY_ADDRESS = "0.0.0.0/0"


@dataclass(frozen=True, slots=True)
class TrafficSettings:
    """The settings of one node.

    guests: The hosts outside the rings that its storage servers admit by address. Only reports have them.
    """

    mode: TrafficMode
    guests: tuple[HostNetwork, ...] = ()

    def to_json(self) -> bytes:
        return json.dumps({"mode": self.mode, "guests": networks_text(self.guests)}).encode()


def settings_of(body: bytes) -> TrafficSettings:
    """Parses the output of to_json(). Raises BadFields."""
    fields = Fields.parse(body, "traffic")
    try:
        return TrafficSettings(TrafficMode(fields.text("mode")), networks.parse(fields.text("guests", TEXT_MAX)))
    except ValueError as error:
        raise BadFields(f"traffic: {error}") from None


def networks_text(hosts: tuple[HostNetwork, ...]) -> str:
    return " ".join(str(each.network_address if each.num_addresses == 1 else each) for each in hosts)


def read_settings(directory: ClusterDirectory) -> TrafficSettings:
    """Raises ConfigError."""
    cluster = load_cluster(directory.etc)
    guests: dict[HostNetwork, None] = {}
    for server in scan_servers(directory):
        if server.node != PROXY_NODE:
            is_open = server.settings.admit == ADMIT_ALL and not is_loopback(server.address[0])
            guests |= dict.fromkeys(networks.parse(_EVERY_ADDRESS) if is_open else server.settings.admit_hosts)
    return TrafficSettings(cluster.traffic, tuple(guests))


def write_mode(etc: Path, mode: TrafficMode, fs: Fs) -> None:
    """Changes swift.conf and the access files of rsync. Raises KeyFileError, ConfigError or OSError."""
    if mode is not TrafficMode.OPEN:
        ClusterKeyStore(etc, fs)
    editor = IniEditor(read_text(etc / FILE_NAME))
    editor.set(OWN_SECTION, TRAFFIC_KEY, mode)
    replace_swift_conf(etc, str(editor), fs)
    write_access(etc, read_policy(etc), fs)
    give_to_owner(etc / SECRETS_FILE, (etc / FILE_NAME).stat())


def replace_swift_conf(etc: Path, text: str, fs: Fs) -> None:
    """Durably replaces swift.conf, or the target of its link, and keeps its owner and mode. Raises OSError."""
    path = (etc / FILE_NAME).resolve()
    status = path.stat()
    draft = path.with_name(f".{path.name}.draft")
    fs.replace_file(str(draft), encoded_like(etc / FILE_NAME, text), status.st_mode & 0o777)
    give_to_owner(draft, status)
    fs.rename_durable(str(draft), str(path))


def give_to_owner(path: Path, of_swift_conf: os.stat_result) -> None:
    """Gives a file the owner of swift.conf, so that the servers can still read it after root has run the command."""
    with suppress(PermissionError, FileNotFoundError):
        os.chown(path, of_swift_conf.st_uid, of_swift_conf.st_gid)
