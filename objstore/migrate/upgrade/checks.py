"""The reasons to refuse an upgrade before its first change. Each is one line with the cause and the next step."""

import hashlib
from collections.abc import Collection, Iterator, Mapping

from objstore.admin.node.assembly import complete_pipeline
from objstore.admin.node.checks import check_cluster_directory
from objstore.admin.node.keymaster_check import keymaster_problems
from objstore.backend.consistency.fault_tolerance import fewest_available, object_tolerance
from objstore.backend.consistency.quorum import majority
from objstore.cluster.health.preflight import erasure_problems, ring_problems, secret_problems
from objstore.cluster.health.rules import duration
from objstore.cluster.local.servers import PROXY_NODE, read_server
from objstore.cluster.local.traffic_settings import networks_text
from objstore.cluster.local.upgrade_record import UpgradeRecord
from objstore.cluster.status.policies import unavailable_ids
from objstore.core.sizes import describe_size
from objstore.core.upgrade_steps import EXEMPT_KEY
from objstore.migrate.upgrade.buckets import converting_proxy
from objstore.migrate.upgrade.machine import Machine, owner_of
from objstore.migrate.upgrade.old_settings import read_old_settings
from objstore.migrate.upgrade.survey import START_S, StoreSurvey, free_bytes
from objstore.ring.local import devices_of_server
from objstore.ring.model import Device, Ring
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.features import ESSENTIAL, OF_PACKED_ENGINE, missing_feature
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import CannotListen, format_address, listen
from objstore.runtime.process.current import acting_as

_NAMED_MAX = 5


def configuration_problems(machine: Machine) -> list[str]:
    """Returns what would keep this release from starting."""
    if machine.directory is not None:
        return check_cluster_directory(machine.directory)[1]
    try:
        cluster = machine.cluster
        servers = [read_server(each.ini.path, each.role, each.node) for each in machine.servers]
        proxies = [read_server(path, "proxy-server", PROXY_NODE) for path in machine.proxy_files]
        if problems := [line for each in proxies for line in keymaster_problems(complete_pipeline(each.ini)[0])]:
            return problems
    except ConfigError as error:
        return [str(problem) for problem in error.problems]
    return [*erasure_problems(cluster), *ring_problems(cluster, servers), *secret_problems(cluster, servers)]


def running_servers(machine: Machine) -> Iterator[str]:
    for server in machine.servers:
        try:
            listen(server.address, backlog=1).close()
        except CannotListen as error:
            if error.is_taken:
                yield f"{error}; stop the {server.role} of {server.ini.path}, and all other servers and daemons"


def data_problems(machine: Machine, found: StoreSurvey) -> Iterator[str]:
    """Yields the obstacles that the settings and a survey show. It changes nothing."""
    if found.moving:
        yield f"the move of {listed(found.moving)} to another policy has not ended; let the earlier release finish it"
    yield from exemption_problems(machine)
    rings = machine.rings()
    for drive in found.usable:
        needed_bytes = sum(
            size_bytes
            for name, size_bytes in found.needed_bytes.items()
            for server in drive.servers
            if any(device.device == drive.path.name for device in devices_of_server(rings[name], server.address))
        )
        if needed_bytes > (free := free_bytes(drive)):
            yield (
                f"{drive.name} has {describe_size(free)} free beyond its reserve, but the conversion of the versions "
                f"needs {describe_size(needed_bytes)}; delete some data, or add a drive"
            )
    if found.buckets and machine.has_keys:
        try:
            with converting_proxy(machine):
                pass
        except ConfigError as error:
            yield from (f"the conversion needs the encryption keys: {problem}" for problem in error.problems)


def file_system_problems(machine: Machine, found: StoreSurvey) -> Iterator[str]:
    """Yields the drives that cannot have the packed engine. It creates and removes a file on each."""
    if not read_old_settings(machine.etc).is_packed:
        for drive in found.usable:
            with acting_as(owner_of(drive.path)):
                if problem := missing_feature(drive.path.resolve(), (*ESSENTIAL, *OF_PACKED_ENGINE), Fs()):
                    yield problem


def exemption_problems(machine: Machine) -> Iterator[str]:
    """Yields a problem if the rings have servers that could not be reached without their exemption."""
    old = read_old_settings(machine.etc)
    if old.exempt and machine.cluster.traffic.requires_key:
        hosts = {host for device in _other_devices(machine) for host in (device.ip, device.replication_ip)}
        if exempt := list(filter(old.is_exempt, hosts)):
            yield (
                f"the rings have servers on {listed(exempt)}, which {EXEMPT_KEY} admits without the cluster key, and "
                "this release has no such setting; with the earlier release, run objstore traffic optional, or give "
                "them the key and end their exemption with objstore traffic --no-exempt"
            )


def exemption_warnings(machine: Machine) -> Iterator[str]:
    if (exempt := read_old_settings(machine.etc).exempt) and machine.cluster.traffic.requires_key:
        yield (
            f"the upgrade removes {EXEMPT_KEY}, so the storage servers will refuse {networks_text(exempt)}; a proxy "
            "or a tool there needs this release, cluster.key and the same cluster_traffic"
        )


def other_machines(machine: Machine) -> list[str]:
    """Returns the addresses in the rings that belong neither to this machine nor to a member."""
    return sorted({format_address((each.ip, each.port)) for each in _other_devices(machine)})


def _other_devices(machine: Machine) -> Iterator[Device]:
    known = machine.members.server_addresses() if machine.members else frozenset()
    for ring in machine.rings().values():
        own = {device.id for server in machine.servers for device in devices_of_server(ring, server.address)}
        yield from (each for each in ring.devices if each and each.id not in own and (each.ip, each.port) not in known)


def rings_digest(machine: Machine) -> str:
    digest = hashlib.sha256()
    for name in machine.rings():
        digest.update((machine.etc / f"{name}.ring.gz").read_bytes())
    return digest.hexdigest()[:16]


def cluster_problems(machine: Machine, records: Mapping[str, UpgradeRecord]) -> Iterator[str]:
    """Yields the obstacles that the records of all machines show together. Every member finds the same ones."""
    downtime_s = START_S + sum(each.downtime_s for each in records.values())
    if downtime_s > max(each.limit_s for each in records.values()):
        yield (
            f"the upgrade would close the store for about {duration(downtime_s)}; see the details with "
            f"{machine.command} --dry-run, and start it without that option, or raise OBJSTORE_UPGRADE_MINUTES"
        )
    without = {name for each in records.values() for name in each.without}
    unusable = {name for each in records.values() for name in each.unusable} - without
    if not any(each.converts for each in records.values()):
        yield from absence_problems(machine, without | unusable)
        return
    if unusable:
        options = "".join(f" --without {name}" for name in sorted(unusable))
        yield (
            f"the conversion of the versions needs {listed(unusable)}; mount or replace it, or give up its contents "
            f"with: {machine.command}{options}"
        )
    if not any(each.has_keys for each in records.values()):
        yield "the conversion of the versions needs a node with a proxy, which has the encryption keys"
    if len({each.rings for each in records.values()}) > 1:
        yield "the nodes have different rings; let the earlier release run on all of them until its status is OK"
    yield from quorum_problems(machine, without)


def quorum_problems(machine: Machine, without: Collection[str]) -> Iterator[str]:
    """Yields a problem if the cluster cannot write without these nodes and drives."""
    schemes = {policy.ring_name: policy.erasure for policy in machine.cluster.policies}
    for name, ring in machine.rings().items():
        slots, failures = _replicas_and_failures(machine, ring, without)
        if failures and object_tolerance(slots, schemes.get(name)).writes < failures:
            yield (
                f"without {listed(without)}, the {name} ring has no quorum for the conversion of the versions; repair "
                "that, or remove it with the earlier release and wait until its status is OK"
            )
            return


def absence_problems(machine: Machine, absent: Collection[str]) -> Iterator[str]:
    if hides_buckets(machine, absent):
        yield (
            f"without {listed(absent)}, the upgrade cannot find all buckets; mount or repair that, or replace it with "
            "the earlier release"
        )


def hides_buckets(machine: Machine, absent: Collection[str]) -> bool:
    """Returns whether these nodes and drives may be the only ones that know of a bucket or of its versions."""
    if not absent:
        return False
    slots, failures = _replicas_and_failures(machine, machine.rings()["container"], absent)
    return failures >= majority(slots)


def _replicas_and_failures(machine: Machine, ring: Ring, absent: Collection[str]) -> tuple[int, int]:
    """Returns the replicas of a partition, and the most of them that are on these nodes and drives."""
    named = [name.partition("/") for name in absent]
    lost = {(address, drive) for address, node in machine.node_names().items() for n, _, drive in named if n == node}
    slots = fewest_available(ring, ())
    return slots, slots - fewest_available(ring, unavailable_ids(ring, lost))


def listed(names: Collection[str]) -> str:
    shown = [name if name.isprintable() else repr(name) for name in sorted(names)[:_NAMED_MAX]]
    return ", ".join(shown) + (f" and {len(names) - _NAMED_MAX:,} more" if len(names) > _NAMED_MAX else "")
