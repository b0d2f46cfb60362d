"""Settings and event targets that a start declares, as MinIO's variables do.

A setting lasts until a start omits it. What protects the store or its records lasts until a start turns it off, because
a variable is easily lost. DIR/etc/declared.json records what the earlier declarations have changed:

    {"settings": {"s3api.location": null}, "targets": ["PRIMARY", "audit-_"], "audit": ["audit-_"], "needed": []}

Each setting has the value that the node had before, or null if it had none. The settings are lines in this node's
files, because a cluster that has not started cannot store a shared version. Every peer gets the same variables.
A machine that joins with a token does not, so the first token makes them settings of the cluster.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from objstore.admin.configuration.catalog import NodeCatalog, is_of_one_node
from objstore.admin.configuration.ini_edits import IniDraft
from objstore.admin.event_targets import EventTargets
from objstore.admin.node.secret_files import DECLARED_FILE
from objstore.cli.cluster.options.initial_buckets import StartStep
from objstore.cli.terminal import CommandError
from objstore.client.account import Account
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.core.errors import DomainError
from objstore.core.events.targets import EventTarget
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

AUDIT_PREFIX = "audit-"
_AUDIT_SETTING = "objstore.audit_target"
_LOCAL_SECRET = "console.openid_client_secret_file"
"""Only this node has that file, without which another console's single sign-on would fail."""


@dataclass(slots=True)
class Declaration:
    """What one start declares.

    settings: Values by full name. They take precedence over those of `objstore config set`.
    defaults: The same for values over which `objstore config set` takes precedence.
    secrets: The content of files in DIR/etc to which settings refer, by name.
    steps: Further changes that need the running cluster.
    prepare: A further change that needs only the directory.
    announce: Is called when the servers are ready.
    dual_stack_roles: The servers for which `dual_stack = auto` means yes. No file records that, because release 0.5
        would not start with the key.
    lasting: The settings that keep their last declared value if `settings` lacks them.
    audit_targets: The names of those `targets` that receive the audit log, besides the ones of earlier starts.
    disabled_targets: The names of the targets that this start turns off.
    is_audited: False suspends the audit log for this start.
    needed: For each variable that has no safe default, whether it is set. Once it was, a start without it is refused.
    """

    settings: dict[str, str] = field(default_factory=dict)
    defaults: dict[str, str] = field(default_factory=dict)
    secrets: dict[str, str] = field(default_factory=dict, repr=False)
    targets: list[tuple[EventTarget, TargetAddress]] = field(default_factory=list)
    steps: list[StartStep] = field(default_factory=list)
    prepare: Callable[[], None] | None = None
    announce: Callable[[], None] | None = None
    dual_stack_roles: set[str] = field(default_factory=set)
    lasting: set[str] = field(default_factory=set)
    audit_targets: list[str] = field(default_factory=list)
    disabled_targets: set[str] = field(default_factory=set)
    is_audited: bool = True
    needed: dict[str, bool] = field(default_factory=dict)

    def apply(self, directory: ClusterDirectory, warn: Callable[[str], None]) -> Sequence[StartStep]:
        """Edits the files of a stopped node, and returns what is left to do once it runs. Raises CommandError."""
        try:
            if self.prepare is not None:
                self.prepare()
            record = self._updated(_read(directory))
            for name, text in self.secrets.items():
                _write_if_changed(directory, name, text)
            self._apply_settings(directory, record, warn)
        except DomainError as error:
            raise CommandError(str(error)) from None
        except OSError as error:
            raise CommandError(f"{directory.etc}: cannot store the settings ({error.strerror})") from None
        has_targets = self.targets or not self.disabled_targets.isdisjoint(record["targets"])
        return [
            *([StartStep("set up the event targets", partial(_set_targets, self))] if has_targets else []),
            *self.steps,
        ]

    def _updated(self, record: dict[str, Any]) -> dict[str, Any]:
        """Returns the record with the audit targets and the needed variables of this start. Raises CommandError."""
        for name in record["needed"]:
            if not self.needed.get(name, True):
                raise CommandError(f"an earlier start had {name}, which decides who has access; set it again")
        needed = {*record["needed"], *(name for name, is_set in self.needed.items() if is_set)}
        audit = {*record["audit"], *self.audit_targets} - self.disabled_targets
        return record | {"needed": sorted(needed), "audit": sorted(audit)}

    def _apply_settings(self, directory: ClusterDirectory, record: dict[str, Any], warn: Callable[[str], None]) -> None:
        config, draft = read_record(directory).config, IniDraft()
        node, earlier = NodeCatalog(directory, draft), record["settings"]
        wanted = {name: value for name, value in self.defaults.items() if config.value(name) is None} | self.settings
        if record["audit"] and self.is_audited:
            wanted[_AUDIT_SETTING] = ", ".join(record["audit"])
        values: dict[str, str | None] = {}
        before = {name: previous for name, previous in earlier.items() if name in self.lasting}
        for name, previous in earlier.items():
            if name not in before:
                values[name] = previous if config.value(name) is None else config.value(name)
        for name, value in wanted.items():
            if config.value(name) not in (None, value):
                warn(f"warning: a variable of this start overrides the value that objstore config has for {name}")
            if places := node.places(name):
                before[name] = earlier[name] if name in earlier else node.value(places[0].place)
                values[name] = value
        places_and_values = [(each.place, value) for name, value in values.items() for each in node.places(name)]
        draft.put({place: draft.line_for(place, value) for place, value in places_and_values})
        # The record names a setting before its line changes, and until the line is restored.
        _write(directory, {**record, "settings": earlier | before})
        draft.write()
        _write(directory, {**record, "settings": before})


def unshared_settings(directory: ClusterDirectory) -> dict[str, str]:
    """Returns the declared settings that other machines can use, and that the cluster's configuration lacks."""
    config, node = read_record(directory).config, NodeCatalog(directory, IniDraft())
    names = [name for name in _read(directory)["settings"] if config.value(name) is None and not is_of_one_node(name)]
    if _LOCAL_SECRET in names:
        names = [name for name in names if not name.startswith("console.openid_")]
    values = {name: node.value(each.place) for name in names for each in node.places(name)[:1]}
    return {name: value for name, value in sorted(values.items()) if value is not None}


def _set_targets(declaration: Declaration, directory: ClusterDirectory, account: Account) -> None:
    record, names = _read(directory), [target.name for target, _ in declaration.targets]
    _write(directory, {**record, "targets": sorted({*record["targets"], *names})})
    targets = EventTargets(directory.etc)
    live = targets.registry().live
    for target, address in declaration.targets:
        targets.put(target, address)
    for name in declaration.disabled_targets.intersection(record["targets"], live):
        targets.remove(live[name])
    _write(directory, {**record, "targets": sorted({*record["targets"], *names} - declaration.disabled_targets)})


def _read(directory: ClusterDirectory) -> dict[str, Any]:
    path = directory.etc / DECLARED_FILE
    try:
        found = json.loads((Fs().content(str(path)) or b"").strip() or '{"settings": {}, "targets": []}')
        settings, targets = dict(found["settings"]), list(found["targets"])
        # Release 0.6 has not recorded the audit targets separately.
        audit = [name for name in targets if name.startswith(AUDIT_PREFIX) and _AUDIT_SETTING in settings]
        lists = {"audit": list(found.get("audit", audit)), "needed": list(found.get("needed", ()))}
        return {"settings": settings, "targets": targets, **lists}
    except ValueError, TypeError, KeyError, AttributeError:
        raise CommandError(f"{path}: is damaged; empty it, and the settings that it recorded stay in effect") from None


def _write(directory: ClusterDirectory, record: Mapping[str, Any]) -> None:
    _write_if_changed(directory, DECLARED_FILE, json.dumps(record, indent=1, sort_keys=True))


def _write_if_changed(directory: ClusterDirectory, name: str, text: str) -> None:
    """Writes a file in DIR/etc. An unchanged one is not written, so that a node with a full drive can start."""
    path, content = directory.etc / name, f"{text}\n".encode()
    if not presence.exists(path) or path.read_bytes() != content:
        Fs().replace_file(str(path), content, 0o600)
