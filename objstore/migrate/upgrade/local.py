"""The steps that each machine takes for itself. The functions raise ConfigError or OSError."""

import logging
from collections.abc import Collection, Iterator
from dataclasses import replace

from objstore.admin.configuration.ini_edits import IniDraft, IniPlace
from objstore.admin.node import daemons
from objstore.backend.daemon.pass_ import PassScope
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import IniEditor, read_text
from objstore.cluster.local.consistency_settings import strong_rings
from objstore.cluster.local.traffic_settings import give_to_owner, replace_swift_conf
from objstore.cluster.local.upgrade_record import BLOCK_CHECKSUMS, DATABASE_CHECKSUMS, change_record
from objstore.cluster.setup.ini_templates import STEPS_COMMENT, daemon_tuning
from objstore.cluster.trust.live_traffic import read_policy
from objstore.cluster.trust.rsync_access import ACCESS_FILE, SECRETS_FILE, write_access
from objstore.core.upgrade_steps import UpgradeStep
from objstore.migrate.upgrade.machine import Machine, MachineDrive, owner_of
from objstore.migrate.upgrade.old_settings import (
    read_old_settings,
    remove_retired_lines,
    select_packed_engine,
    unset_in_register,
)
from objstore.migrate.upgrade.pending_files import merge_pending_files
from objstore.ring.identity import format_mark
from objstore.runtime import green
from objstore.runtime.config.cluster import FILE_NAME, OWN_SECTION, STEPS_KEY, steps_text
from objstore.runtime.config.inifile import DEFAULT
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.current import acting_as

_EARLIER_DEFAULTS = {
    "consistency": "available",
    "cluster_traffic": "open",
    "minio_grants": "no",
    "drop_leading_slash": "no",
}
"""The values of earlier releases that decide what clients and peers may do. A new cluster has other ones."""
_TRANSPORT = ("rsync_module", "sync_method")
_DELIVERING = ("container-replicator", "object-replicator", "object-reconstructor", "object-updater")
_PASSES_MAX = 3
_log = logging.getLogger("objstore.upgrade")


def record_steps(machine: Machine, steps: Collection[UpgradeStep]) -> None:
    if not machine.steps.issuperset(steps):
        _write_with_steps(machine, read_text(machine.etc / FILE_NAME), steps)


def change_settings(machine: Machine) -> None:
    """Changes swift.conf with one write. No earlier release accepts the file afterwards."""
    old = read_old_settings(machine.etc)
    has = {DATABASE_CHECKSUMS: old.has_database_checksums, BLOCK_CHECKSUMS: old.has_block_checksums}
    change_record(machine.etc, lambda record: replace(record, background=tuple(each for each in has if not has[each])))
    editor = IniEditor(read_text(machine.etc / FILE_NAME))
    select_packed_engine(editor, machine.cluster.policies)
    for key, value in _EARLIER_DEFAULTS.items():
        if not editor.has(OWN_SECTION, key):
            editor.set(OWN_SECTION, key, value)
    _write_with_steps(machine, str(editor), [UpgradeStep.SETTINGS])


def clean_up(machine: Machine) -> None:
    """Removes the retired settings. The write that records the step is the last one. It also raises DomainError."""
    if machine.directory is not None:
        unset_in_register(machine.directory)
    if read_old_settings(machine.etc).exempt and presence.exists(machine.etc / ACCESS_FILE):
        write_access(machine.etc, read_policy(machine.etc), Fs())
        give_to_owner(machine.etc / SECRETS_FILE, (machine.etc / FILE_NAME).stat())
    editor = IniEditor(read_text(machine.etc / FILE_NAME))
    select_packed_engine(editor, machine.cluster.policies)
    remove_retired_lines(editor)
    _write_with_steps(machine, str(editor), [UpgradeStep.CLEANUP])


def tune(machine: Machine) -> None:
    """Gives a cluster directory those settings of a new one that it has no line for. Other files are left alone."""
    if machine.directory is not None:
        draft = IniDraft()
        wanted = _tuning(machine, machine.directory, draft)
        draft.put({place: draft.line_for(place, value) for place, value in wanted if not _has_line(draft, place)})
        draft.write()
    record_steps(machine, [UpgradeStep.TUNING])


def convert_drive(drive: MachineDrive) -> None:
    """Merges the pending files into their databases, and marks the drive. It also raises DomainError."""
    with acting_as(owner_of(drive.path)):
        merge_pending_files(drive.path)
        format_mark.mark(Fs(), drive.path, is_upgraded=True)


def has_only_majorities(machine: Machine) -> bool:
    """Returns whether this machine's files give every ring strong consistency."""
    if machine.directory is None:
        return machine.cluster.is_strong
    return machine.rings().keys() <= set(strong_rings(machine.directory))


def replicate(machine: Machine) -> None:
    """Runs the daemons that deliver replicas and rows. All storage servers are running. It also raises CannotStart."""
    green.patch_sockets()
    for name in _DELIVERING:
        for plan in (plan for server in machine.servers for plan in daemons.plans([server], [name])):
            # A pass stays incomplete if a node is excluded.
            any(daemons.run_once(plan, PassScope(is_once=True), None).is_complete for _ in range(_PASSES_MAX))


def _write_with_steps(machine: Machine, text: str, steps: Collection[UpgradeStep]) -> None:
    editor = IniEditor(text)
    if not editor.has(OWN_SECTION, STEPS_KEY):
        editor.add(OWN_SECTION, f"{STEPS_COMMENT}\n{STEPS_KEY} =")
    editor.set(OWN_SECTION, STEPS_KEY, steps_text({*machine.steps, *steps}))
    replace_swift_conf(machine.etc, str(editor), Fs())


def _tuning(machine: Machine, directory: ClusterDirectory, draft: IniDraft) -> Iterator[tuple[IniPlace, str]]:
    is_shared = machine.members is None
    for server in machine.servers:
        for daemon, values in daemon_tuning(server.role.removesuffix("-server"), is_shared=is_shared).items():
            places = {IniPlace(server.ini.path, daemon, key): value for key, value in values.items()}
            yield from ((place, value) for place, value in places.items() if place.key not in _TRANSPORT)
    has_nodes = len(directory.node_names()) > 1 and presence.exists(directory.proxy_conf)
    if has_nodes and not draft.line(IniPlace(directory.proxy_conf, DEFAULT, "share_processes")):
        yield from (
            (IniPlace(directory.proxy_conf, DEFAULT, key), "yes") for key in ("combine_servers", "combine_daemons")
        )


def _has_line(draft: IniDraft, place: IniPlace) -> bool:
    return bool(draft.line(place) or draft.line(replace(place, section=DEFAULT)))
