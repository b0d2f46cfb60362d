"""Applies the cluster's configuration to one node, by editing lines of its ini files and reloading its processes.

An entry is written once, when it has changed. A later edit of a setting's line therefore wins on that node, until the
setting is changed again. A setting that the node's parser or its processes refuse is taken back and recorded.
"""

import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path

from objstore.admin import journal
from objstore.admin.configuration.catalog import NodeCatalog, SettingRefused, field_of, fields_of
from objstore.admin.configuration.credentials import (
    ROOT_SECRET,
    CredentialLines,
    CredentialState,
    Merge,
    digest,
    is_credential,
    is_valid,
    merge,
)
from objstore.admin.configuration.ini_edits import IniDraft, IniPlace
from objstore.admin.section_file import editing
from objstore.admin.supervisor import reload_and_wait
from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import ConfigRecord, read_record, write_record
from objstore.cluster.directory import ClusterDirectory
from objstore.core.rate_limits import is_limit_entry
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.users import CHECK_INTERVAL_S
from objstore.proxy.middleware.encryption.keymaster import KeymasterSettings, keyring_of
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.report import check
from objstore.runtime.config.site import SITE_ENTRY
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

LOCK_S = 150.0
"""The holder may wait for a reload that fails, and for the one that takes the change back."""
LATEST_CHANGE = "the latest change"
"""The name under which a failed reload is recorded if there is no setting to take back."""
_OPTIONAL = ("proxy-server", "console")


class NodeFiles:
    """One directory. The caller holds locked(). Methods raise DomainError, ConfigError or OSError."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self.directory = directory

    def locked(self, timeout_s: float = LOCK_S) -> AbstractContextManager[None]:
        return Fs().lock(str(self.directory.etc / ".config.lock"), timeout_s)

    def credentials(self) -> CredentialLines:
        draft = IniDraft()
        return CredentialLines(NodeCatalog(self.directory, draft), draft)

    def unpublished(self, config: ClusterConfig) -> dict[str, str | None]:
        """Returns the valid changes of this node's credentials that a configuration lacks."""
        states = _states(read_record(self.directory), config, self.credentials())
        found = {state.name: state.local for state in states if merge(state) is Merge.PUBLISH}
        return {name: value for name, value in found.items() if value is None or is_valid(name, value)}

    def put_credentials(self, values: Mapping[str, str | None]) -> None:
        """Writes or removes lines, as an edit of this node."""
        with editing(self.directory):
            draft, lines = IniDraft(), self.credentials()
            draft.put({place: draft.line_for(place, values[name]) for name in values if (place := lines.place(name))})
            draft.write()

    def note_edited(self, previous: Mapping[str, str | None]) -> None:
        """Records the values that edited lines had, so that the node publishes the edits when it can."""
        record = read_record(self.directory)
        seen = {name: digest(value) for name, value in previous.items()} | dict(record.seen)
        write_record(self.directory, replace(record, seen=seen))

    def check(self, values: Mapping[str, str | None]) -> None:
        """Raises SettingRefused if this node's parser would refuse the settings."""
        self._drafted(read_record(self.directory), values)

    def apply(self, config: ClusterConfig, *, has_published: bool = False) -> ConfigRecord:
        """Applies what the node lacks, and returns its new record.

        has_published: The configuration has the result of unpublished().
        """
        before = read_record(self.directory)
        config = before.config.merged(config)
        record = self._apply_credentials(before, config)
        record = replace(record, has_published=record.has_published or has_published)
        changed = {
            name: entry
            for name, entry in config.entries.items()
            if not (is_credential(name) or _needs_no_line(name)) and entry != before.config.entries.get(name)
        }
        if changed:
            values = {name: entry.value for name, entry in changed.items()}
            versions = sorted({entry.version for entry in changed.values()})
            record = self._apply_settings(record, config, values)
            if len(versions) > 1 and record.problems.keys() & values.keys():
                # One bad change must not hold back the others.
                for version in versions:
                    own = {name: value for name, value in values.items() if changed[name].version == version}
                    record = self._apply_settings(record, config, own)
        # Only an earlier release can have noted a problem with such an entry.
        problems = {name: text for name, text in record.problems.items() if not _needs_no_line(name)}
        record = replace(record, config=config, problems=problems)
        if record.needs_reload or (LATEST_CHANGE in record.problems and config != before.config):
            write_record(self.directory, record)
            record = _with_problem(record, [LATEST_CHANGE], reload_and_wait(self.directory))
            record = replace(record, needs_reload=False)
        if record != read_record(self.directory):
            write_record(self.directory, record)
        return record

    def wait_for_proxy(self) -> None:
        """Waits until a running proxy has noticed the last edit of its users."""
        path = self.directory.proxy_conf
        files = (
            [*presence.matching(path, "*.conf")] if presence.is_dir(path) else [path] if presence.exists(path) else []
        )
        age_s = time.time() - max((file.stat().st_mtime for file in files), default=0.0)
        time.sleep(min(CHECK_INTERVAL_S, max(0.0, CHECK_INTERVAL_S - age_s)))

    def _apply_credentials(self, record: ConfigRecord, config: ClusterConfig) -> ConfigRecord:
        with editing(self.directory):
            draft = IniDraft()
            lines = CredentialLines(NodeCatalog(self.directory, draft), draft)
            seen = {name: known for name, known in record.seen.items() if lines.place(name)}
            problems = {name: text for name, text in record.problems.items() if not is_credential(name)}
            edits, discarded, needs_reload = {}, [], record.needs_reload
            for state in _states(record, config, lines):
                name, step, place = state.name, merge(state), lines.place(state.name)
                value = config.value(name) if step is Merge.OVERWRITE else state.local
                if step is Merge.OVERWRITE and place is not None:
                    edits[place] = draft.line_for(place, value)
                    discarded += [name] if state.is_edited else []
                if step is Merge.CONFLICT:
                    problems[name] = _conflict(state)
                is_new = step is Merge.OVERWRITE or (step is Merge.NOTHING and record.has_published)
                needs_reload |= name.startswith(ROOT_SECRET) and is_new and seen.get(name) != digest(value)
                if step is not Merge.PUBLISH:
                    seen[name] = digest(value)
            if self.directory.has_proxy and config.value(ROOT_SECRET) and not lines.place(ROOT_SECRET):
                problems[ROOT_SECRET] = "is not in effect, because the proxy's pipeline has no keymaster filter"
            draft.put(edits)
            for path, section in {(place.path, place.section) for place in edits if "keymaster" not in place.section}:
                _check_users(draft, path, section)
            draft.write()
        for name in discarded:
            journal.note(self.directory, config.entries[name].author, "replaced an edit of this node", name)
        return replace(record, seen=seen, problems=problems, needs_reload=needs_reload)

    def _apply_settings(
        self, record: ConfigRecord, config: ClusterConfig, values: Mapping[str, str | None]
    ) -> ConfigRecord:
        """Writes settings and reloads, or leaves the files as they were and records the reason."""
        try:
            with editing(self.directory):
                draft, previous, displaced = self._drafted(record, values)
                # Saved first, because the lines cannot be found again once they are overwritten.
                write_record(
                    self.directory, replace(read_record(self.directory), displaced={**displaced, **record.displaced})
                )
                is_changed = draft.write()
        except SettingRefused as error:
            return _with_problem(record, values, str(error))
        except ConfigError as error:
            return _with_problem(record, values, str(error.problems[0]))
        applied = replace(_with_problem(record, values, ""), displaced=displaced)
        if not is_changed:
            return applied
        write_record(
            self.directory, replace(applied, config=_without_others(config, record, values), needs_reload=True)
        )
        refusal = reload_and_wait(self.directory)
        if not refusal:
            return replace(_with_problem(applied, [LATEST_CHANGE], ""), needs_reload=False)
        with editing(self.directory):
            draft = IniDraft()
            draft.put(previous)
            draft.write()
        reload_and_wait(self.directory, is_repair=True)
        return _with_problem(record, values, refusal)

    def _drafted(
        self, record: ConfigRecord, values: Mapping[str, str | None]
    ) -> tuple[IniDraft, dict[IniPlace, str], dict[str, str]]:
        """Returns the edited files, the lines that they had, and the new `displaced`. Raises SettingRefused."""
        draft, original = IniDraft(), IniDraft()
        catalog, displaced, edits = NodeCatalog(self.directory, original), dict(record.displaced), {}
        for name, value in values.items():
            places = catalog.places(name) if field_of(name) else []
            if value is not None:
                self._check_value(name, value, has_place=bool(places))
            for place in (each.place for each in places):
                label = self._label(place)
                if value is not None:
                    displaced.setdefault(label, original.line(place))
                    edits[place] = original.line_for(place, value)
                elif label in displaced:
                    edits[place] = displaced.pop(label)
        draft.put(edits)
        for path in {place.path for place in edits}:
            known = set(_problems(original, path))
            if new := next((text for text in _problems(draft, path) if text not in known), None):
                raise SettingRefused(new)
        return draft, {place: original.line(place) for place in edits}, displaced

    def _check_value(self, name: str, value: str, *, has_place: bool) -> None:
        kinds, component = [each.metadata["kind"] for each in fields_of(name)], name.partition(".")[0]
        if not kinds:
            raise SettingRefused(f"this release of objstore does not have {name}")
        for kind in kinds:
            try:
                kind.parse(value)
            except ValueError:
                raise SettingRefused(f"{name}: expected {kind.expected}") from None
        if not has_place and component not in _OPTIONAL and self.directory.has_proxy:
            raise SettingRefused(f"no pipeline in {self.directory.etc} has the filter {component}; add it there first")

    def _label(self, place: IniPlace) -> str:
        """Returns the name of a place in the record, which survives a move of the directory."""
        is_inside = place.path.is_relative_to(self.directory.etc)
        return (
            f"{place.path.relative_to(self.directory.etc) if is_inside else place.path} [{place.section}] {place.key}"
        )


def _needs_no_line(name: str) -> bool:
    """Returns whether the servers read an entry from the record itself."""
    return is_limit_entry(name) or name in (SITE_ENTRY, LOGOUTS_ENTRY)


def _states(record: ConfigRecord, config: ClusterConfig, lines: CredentialLines) -> Iterator[CredentialState]:
    for name in dict.fromkeys([*lines.values, *filter(is_credential, config.entries)]):
        if lines.place(name) is not None:
            applied, current = record.config.entries.get(name), config.entries.get(name)
            local, seen = lines.values.get(name), record.seen.get(name)
            yield CredentialState(name, local, seen, applied, current, not record.has_published)


def _conflict(state: CredentialState) -> str:
    if not state.name.startswith(ROOT_SECRET):
        command = "rotate-tokens DIR" if state.name.endswith("fernet_keys") else "push DIR ACCOUNT:USER"
        return f"differs from the cluster's; on the node that has the right one, run: objstore user {command}"
    if state.local is None:
        return "was removed from this node's file; to restore it, run: objstore config add-key --cluster DIR ID"
    return "differs from the cluster's, so this node and the others cannot read each other's objects with that key"


def _with_problem(record: ConfigRecord, names: Collection[str], reason: str) -> ConfigRecord:
    """Records the reason for these names, or that they have no problem if it is ""."""
    problems = {name: text for name, text in record.problems.items() if name not in names}
    return replace(record, problems=problems | dict.fromkeys(names if reason else (), f"is not in effect: {reason}"))


def _without_others(config: ClusterConfig, record: ConfigRecord, names: Collection[str]) -> ClusterConfig:
    """Returns the recorded configuration with the credentials and these settings of `config`."""
    own = {name: entry for name, entry in config.entries.items() if name in names or is_credential(name)}
    return replace(config, entries={**record.config.entries, **own})


def _check_users(draft: IniDraft, path: Path, section: str) -> None:
    """Raises ConfigError if a running proxy would keep its previous users, because another line is invalid."""
    pairs = draft.read(path).own_pairs_only(section)
    problems = [each for each in TempauthSettings.from_pairs(pairs)[1] if each.expected != "a known setting"]
    if problems:
        raise ConfigError(with_location(problems, str(path), section))


def _problems(draft: IniDraft, path: Path) -> Iterator[str]:
    """Yields the problems of a file without their line numbers, which an edit shifts."""
    ini = draft.read(path)
    problems = list(check(ini).problems) if "pipeline:main" in ini.sections or "app:main" in ini.sections else []
    for section in {"keymaster", "filter:keymaster"} & ini.sections.keys():
        settings = KeymasterSettings.from_pairs(ini.pairs(section))[0]
        try:
            if not settings.keymaster_config_path:
                keyring_of(settings, str(path))
        except ConfigError as error:
            problems += error.problems
    return (str(replace(problem, file=path.name)) for problem in problems)
