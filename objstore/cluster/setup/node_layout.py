"""The files in DIR/etc of a node in a multi-node cluster: its ini files, its identity and the shared secrets.

    cluster.json             the members                                   (cluster/state/members.py)
    cluster.key              the key that signs agents' requests, 0600     (cluster/trust/cluster_key.py)
    agent.crt, agent.key     the node's certificate; the key is 0600       (cluster/trust/certificate.py)
    tokens.json              digests of join tokens, on the coordinator    (cluster/trust/token_store.py)
    rings.json, *.ring.gz    the rings                                     (cluster/state/ring_manifest.py)

The functions write to a draft directory, which the caller renames to DIR/etc as its last step. The callers are
first_node.py and, for every later node, cluster/agent/join.py.
"""

import json
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.local import self_signed
from objstore.cluster.local.self_signed import SelfSignedFiles, Signer
from objstore.cluster.setup import ini_templates
from objstore.cluster.setup.drives import NodeDrives
from objstore.cluster.setup.ini_defaults import set_defaults
from objstore.cluster.setup.init import InitError, write_new
from objstore.cluster.setup.root_key import KEYMASTER_FILE, shared_encryption
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE, Certificate
from objstore.cluster.trust.cluster_key import KEY_FILE as CLUSTER_KEY_FILE
from objstore.cluster.trust.cluster_key import TEXT_MAX, KeyFileError, parse
from objstore.cluster.trust.token_store import FILE_NAME as TOKENS_FILE
from objstore.core.text_files import decoded
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import is_free

SECRET_FILES = (CLUSTER_KEY_FILE, KEY_FILE, TOKENS_FILE)
TEMPAUTH = "filter:tempauth"
_PORT_STEP = 10
_PORT_LAST = 60000
_SETTINGS_MAX = 10_000
_SWIFT_CONF_MAX = 1 << 20


@dataclass(frozen=True, slots=True)
class SharedSecrets:
    """The secrets that every node has.

    swift_conf: The text of swift.conf, decoded as Latin-1.
    tempauth: The settings of the proxies' tempauth filter, including users and token keys.
    key: The cluster key, in the format that cluster_key.parse() reads.
    keymaster: The text of keymaster.conf, decoded as Latin-1, or "" if the cluster has no such file.
    encryption: The settings of the proxies' encryption filter.
    is_https: Whether the proxy of the node that passes them on serves HTTPS.
    authority: The files that self_signed.shared_files() returns, if that proxy's certificate is self-signed.
    """

    swift_conf: str = field(repr=False)
    tempauth: dict[str, str] = field(repr=False)
    key: str = field(repr=False)
    keymaster: str = field(default="", repr=False)
    encryption: dict[str, str] = field(default_factory=dict)
    is_https: bool = False
    authority: dict[str, str] = field(default_factory=dict, repr=False)

    def to_json(self) -> bytes:
        return json.dumps(asdict(self)).encode()


@dataclass(frozen=True, slots=True)
class ProxyListener:
    """The address of a node's proxy, and the text of its `workers` setting.

    tls_files: Its cert_file and key_file, which are "" for plain HTTP. With None, it gets a self-signed certificate if
    the cluster serves HTTPS.
    """

    ip: str
    port: int
    workers: str
    tls_files: tuple[str, str] | None


def shared_of(fields: Fields) -> SharedSecrets:
    """Parses the output of SharedSecrets.to_json(). Raises BadFields."""
    tempauth = _settings(fields, "tempauth")
    try:
        key = parse(fields.long_text("key", TEXT_MAX), "key").text()
    except KeyFileError as error:
        raise BadFields(str(error)) from None
    return SharedSecrets(
        fields.long_text("swift_conf", _SWIFT_CONF_MAX),
        tempauth,
        key,
        fields.long_text("keymaster", _SWIFT_CONF_MAX),
        _settings(fields, "encryption"),
        "is_https" in fields and fields.truth("is_https"),
        _settings(fields, "authority") if "authority" in fields else {},
    )


def _settings(fields: Fields, filter_name: str) -> dict[str, str]:
    """Returns the settings of a filter. Raises BadFields."""
    section = fields.object(filter_name)
    if not all(name.isprintable() and "[" not in name for name in section.names(_SETTINGS_MAX)):
        raise BadFields(f"{filter_name}: expected names of settings")
    return {name: section.long_text(name, 1 << 16) for name in section.names(_SETTINGS_MAX)}


def read_shared_secrets(etc: Path, proxy_conf: Path) -> SharedSecrets:
    """Reads the secrets that a node passes on to a joining node. Raises OSError or ConfigError."""
    tempauth: dict[str, str] = {}
    encryption: tuple[str, dict[str, str]] = "", {}
    cert_file, own = "", SelfSignedFiles.in_etc(etc)
    if presence.exists(proxy_conf):
        proxy = read_ini(proxy_conf)
        tempauth = {key: entry.value for key, entry in proxy.entries(TEMPAUTH).items() if key != "use"}
        encryption = shared_encryption(etc, proxy)
        cert_file = proxy.pairs(DEFAULT).get("cert_file", "")
    return SharedSecrets(
        (etc / "swift.conf").read_text(encoding="latin-1"),
        tempauth,
        decoded((etc / CLUSTER_KEY_FILE).read_bytes()).strip(),
        *encryption,
        is_https=bool(cert_file),
        authority=self_signed.shared_files(own) if cert_file and own.is_used_as(cert_file) else {},
    )


def free_ports(ip: str, base_port: int, count: int = len(STORAGE_KINDS)) -> int:
    """Returns the first of `count` consecutive ports that are free on an address. Raises InitError."""
    for port in range(base_port, _PORT_LAST, _PORT_STEP):
        if all(is_free((ip, port + offset)) for offset in range(count)):
            return port
    raise InitError(
        f"no free ports on {ip}, starting at {base_port}; check that it is an address of this machine with: ip addr"
    )


def write_identity(draft: Path, identity: Certificate) -> None:
    write_new(draft / CERTIFICATE_FILE, identity.certificate.decode(), 0o644)
    write_new(draft / KEY_FILE, identity.key.decode(), 0o600)


def write_shared(draft: Path, shared: SharedSecrets) -> None:
    """Writes swift.conf and the cluster key."""
    write_new(draft / "swift.conf", shared.swift_conf, 0o600, encoding="latin-1")
    write_new(draft / CLUSTER_KEY_FILE, shared.key + "\n", 0o600)


def write_node(draft: Path, node: ClusterMember, members: Members, drives: NodeDrives) -> None:
    """Writes the ini files of a node's storage servers."""
    (draft / node.name).mkdir()
    # An rsync transfer does not name its destination, so outdated DNS could lead it to the wrong node.
    has_rsync = not (members.has_host_names or members.began_on_one_machine)
    rsync = f"rsync://{{replication_ip}}:{members.rsync_port}" if has_rsync else ""
    for kind in STORAGE_KINDS:
        text = ini_templates.server_conf(
            kind, node.name, node.ip, node.ports[kind], rsync, str(drives.root), mount_check=drives.is_mounted
        )
        write_new(draft / node.name / f"{kind}-server.conf", text, 0o644)


def write_proxy(draft: Path, proxy: ProxyListener, shared: SharedSecrets, signer: Signer | None) -> None:
    """signer: Requests certificates from the coordinator. It is None on the coordinator itself."""
    encryption = shared.encryption if shared.keymaster else None
    if shared.keymaster:
        write_new(draft / KEYMASTER_FILE, shared.keymaster, 0o600, encoding="latin-1")
    text = ini_templates.proxy_conf(proxy.ip, proxy.port, proxy.workers, shared.tempauth, encryption)
    write_new(draft / "proxy-server.conf", text, 0o600)
    paths = proxy.tls_files or (_self_signed(draft, proxy.ip, shared, signer) if shared.is_https else ("", ""))
    set_defaults(draft / "proxy-server.conf", dict(zip(("cert_file", "key_file"), paths, strict=True)))


def _self_signed(draft: Path, bind_ip: str, shared: SharedSecrets, signer: Signer | None) -> tuple[str, str]:
    """Obtains a certificate, and returns the values of cert_file and key_file."""
    files = SelfSignedFiles.in_etc(draft)
    self_signed.adopt_files(files, shared.authority, Fs())
    self_signed.renew(files, bind_ip, datetime.now(UTC), Fs(), signer)
    return f"%(here)s/{files.certificate.relative_to(draft)}", f"%(here)s/{files.key.relative_to(draft)}"
