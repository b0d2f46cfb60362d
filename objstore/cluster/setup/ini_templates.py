"""Templates for the ini files of a new cluster, which the operator may edit afterwards.

Paths are relative to the file (%(here)s), so that a stopped cluster can be moved.
"""

import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from objstore.cluster.directory import STORAGE_KINDS
from objstore.cluster.local.policy_settings import ENGINE_LINES, erasure_lines
from objstore.core.policy import ErasureScheme
from objstore.core.upgrade_steps import ALL_STEPS
from objstore.runtime.config.cluster import STEPS_KEY, steps_text
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.config.filters import default_pipeline, filters_of

_WIDTH = 96

_POINTER = """\
# All settings are described in etc/{kind}.conf-sample in the source tree.
# After editing this file, run: objstore config check DIR
"""

_SWIFT_CONF = """\
# Settings that all servers of this cluster share. This file is read as Latin-1.
{pointer}
[swift-hash]
# Never change these secrets. They determine where all data is stored, so existing data could no longer be found.
swift_hash_path_prefix = {prefix}
swift_hash_path_suffix = {suffix}
"""

_POLICY = """
[storage-policy:{index}]
name = {name}
default = {default}
"""

_PROXY_CONF = """\
{pointer}
[DEFAULT]
bind_ip = {ip}
bind_port = {port}
workers = {workers}
{sharing}swift_dir = %(here)s
# To serve HTTPS, set these to PEM files:
# cert_file =
# key_file =

[pipeline:main]
pipeline = {pipeline}

[app:proxy-server]
use = egg:objstore#proxy
account_autocreate = yes

[filter:tempauth]
use = egg:objstore#tempauth
# The first of fernet_keys issues tokens, and all are accepted. To rotate, add a key in front and later drop the last.
# Users have the form user_<account>_<user> = <key> [group ...]. See also: objstore user add|list|passwd|remove DIR
{tempauth}
"""

_SERVER_CONF = """\
{pointer}
[DEFAULT]
bind_ip = {ip}
bind_port = {port}
workers = 1
swift_dir = %(here)s/..
devices = {devices}
mount_check = {mount_check}
# Allow connections only from addresses in the rings, this machine's own, and admit_hosts (for separate proxy nodes).
admit = rings
recon_cache_path = %(here)s/../../cache/{node}

[pipeline:main]
pipeline = {pipeline}

[app:{kind}-server]
use = egg:objstore#{kind}
"""

_CONSOLE_CONF = """\
# The browser console. objstore up starts it and prints its address, and recreates this file if it is missing.
{pointer}
[DEFAULT]
bind_ip = {ip}
bind_port = {port}
workers = 1
swift_dir = %(here)s
{tls}
[app:main]
use = egg:objstore#console
cluster_directory = %(here)s/..
"""

_FILTER = """
[filter:{title}]
use = egg:objstore#{name}
"""

_ENCRYPTION = """
[filter:keymaster]
use = egg:objstore#keymaster
keymaster_config_path = %(here)s/keymaster.conf

[filter:encryption]
use = egg:objstore#encryption
# With encrypt = all, objects are encrypted even if neither their request nor their bucket asks for it.
{settings}
"""

_OWN = """
[objstore]
consistency = strong
# Connections between servers prove the key in cluster.key. Change this on all nodes with: objstore traffic DIR MODE
cluster_traffic = {traffic}
"""


STEPS_COMMENT = "# Do not edit the next line. It also keeps earlier releases from starting."

MINIO_SWITCHES = """\
# While minio_defaults is on, policies grant what they grant on MinIO, and a key's leading slash is ignored.
minio_grants = auto
drop_leading_slash = auto
"""
"""The lines that end swift.conf in a new cluster of `objstore server`."""


@dataclass(frozen=True, slots=True)
class Admin:
    """The first user of a cluster."""

    account: str
    user: str
    key: str

    def tempauth(self, fernet_key: str) -> dict[str, str]:
        """Returns the tempauth settings that define this user and issue tokens with this key."""
        return {"fernet_keys": fernet_key, f"user_{self.account}_{self.user}": f"{self.key} .admin"}


def swift_conf(
    prefix: str,
    suffix: str,
    policy_names: Sequence[str],
    encrypts_traffic: bool = False,
    schemes: Sequence[ErasureScheme | None] = (),
) -> str:
    """Returns the text of swift.conf.

    policy_names: The names in index order. The first policy is the default.
    schemes: The erasure coding scheme of each policy, or None. If it is empty, all policies are replicated.
    """
    text = _SWIFT_CONF.format(pointer=_pointer("swift"), prefix=prefix, suffix=suffix)
    for index, name in enumerate(policy_names):
        text += _POLICY.format(index=index, name=name, default="yes" if index == 0 else "no")
        text += erasure_lines(schemes[index]) if schemes else ""
        text += ENGINE_LINES
    text += _OWN.format(traffic="encrypted" if encrypts_traffic else "authenticated")
    text += f"{STEPS_COMMENT}\n{STEPS_KEY} = {steps_text(ALL_STEPS)}\n"
    return text


def proxy_conf(
    ip: str,
    port: int,
    workers: str,
    tempauth: Mapping[str, str],
    encryption: Mapping[str, str] | None = None,
    *,
    shares_processes: bool = False,
    combines_processes: bool = False,
) -> str:
    """Returns the text of the proxy's file.

    tempauth: The settings of that filter, including its users.
    encryption: The settings of that filter, or None for a proxy that has no root secret.
    """
    sharing = {
        "combine_servers": combines_processes,
        "combine_daemons": combines_processes,
        "share_processes": shares_processes,
    }
    text = _PROXY_CONF.format(
        pointer=_pointer("proxy-server"), ip=ip, port=port, workers=workers, tempauth=_lines(tempauth),
        pipeline=_pipeline("proxy", () if encryption is None else ("keymaster", "encryption")),
        sharing="".join(f"{key} = yes\n" for key, is_set in sharing.items() if is_set),
    )  # fmt: skip
    text += _filters("proxy", but="tempauth")
    return text if encryption is None else text + _ENCRYPTION.format(settings=_lines(encryption))


def console_conf(ip: str, port: int, cert_file: str, key_file: str) -> str:
    """Returns the text of the console's file. The certificate and key files are the proxy's, or "" without TLS."""
    tls = f"cert_file = {cert_file}\nkey_file = {key_file}\n" if cert_file else ""
    return _CONSOLE_CONF.format(pointer=_pointer("console"), ip=ip, port=port, tls=tls)


def server_conf(
    kind: str, node: str, ip: str, port: int, rsync: str, devices: str = "", *, mount_check: bool = False
) -> str:
    """Returns the text of a storage server's file.

    rsync: The base URL of the rsync modules, rsync://HOST:PORT (cluster/local/rsyncd.py), or "" to replicate without
    rsync.
    devices: The parent directory of the node's drives. "" selects the one inside the cluster directory.
    """
    assert kind in STORAGE_KINDS
    text = _SERVER_CONF.format(
        pointer=_pointer(f"{kind}-server"), ip=ip, port=port, node=node, kind=kind,
        devices=devices or f"%(here)s/../../nodes/{node}", mount_check="yes" if mount_check else "no",
        pipeline=_pipeline(kind),
    )  # fmt: skip
    return text + _filters(kind) + _daemons(kind, rsync, is_shared=not devices)


def _pipeline(kind: str, optional: Sequence[str] = ()) -> str:
    return "\n    ".join(textwrap.wrap(" ".join(default_pipeline(kind, optional)), _WIDTH, break_on_hyphens=False))


def _filters(kind: str, but: str = "") -> str:
    found = (each for each in filters_of(kind) if each.is_default and each.name != but)
    return "".join(_FILTER.format(title=each.title, name=each.name) for each in found)


def daemon_tuning(kind: str, *, is_shared: bool) -> dict[str, dict[str, str]]:
    """Returns the settings of each daemon whose defaults do not suit a new cluster.

    is_shared: All nodes run on one machine.
    """
    found, known = {}, installed()
    for name in known.names(DAEMON_GROUP):
        settings = known.settings_class(DAEMON_GROUP, name)
        if settings is not None and name.partition("-")[0] == kind:
            found[name] = {**settings.OF_NEW_CLUSTER, **(settings.OF_ONE_MACHINE if is_shared else {})}
    return found


def _daemons(kind: str, rsync: str, *, is_shared: bool) -> str:
    text = ""
    for name, overrides in daemon_tuning(kind, is_shared=is_shared).items():
        if not rsync and "rsync_module" in overrides:
            del overrides["rsync_module"]
            overrides |= {"sync_method": "ssync"} if kind == "object" else {"rsync_module": ""}
        if overrides:
            values = {key: value.format(rsync=rsync, kind=kind) for key, value in overrides.items()}
            text += f"\n[{name}]\n{_lines(values)}\n"
    return text


def _lines(settings: Mapping[str, str]) -> str:
    """Formats settings as ini lines. The continuation lines of a value are indented."""
    return "\n".join(f"{key} = {value}".replace("\n", "\n    ").rstrip() for key, value in settings.items())


def _pointer(kind: str) -> str:
    return _POINTER.format(kind=kind)
