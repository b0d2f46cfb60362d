"""The operations of `objstore config` and of the console's settings page. Their results are JSON values.

No result contains a secret. `is_remote` means that the caller is a user of the console.
Every function may raise DomainError, ConfigError or OSError.
"""

import base64
import hmac
import re
import secrets
from collections.abc import Callable, Collection, Mapping
from typing import Any

from objstore.admin import journal
from objstore.admin.configuration import catalog, consistency_rules
from objstore.admin.configuration.catalog import NodeCatalog, SettingRefused
from objstore.admin.configuration.credentials import ROOT_SECRET, CredentialLines, is_credential
from objstore.admin.configuration.ini_edits import IniDraft
from objstore.admin.configuration.mistyped_values import expectation_for
from objstore.admin.configuration.node_files import LATEST_CHANGE, NodeFiles
from objstore.admin.configuration.replica import Changes, NodeReply, locked_replica, self_correcting, send_to_others
from objstore.admin.fan_out import query_other_nodes
from objstore.admin.reloads import THIS_MACHINE
from objstore.admin.versioned_buckets import ConsistencyNeeded
from objstore.backend.daemon.settings import LOW_CPU_SETTINGS
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.configuration.agreement import AGREED
from objstore.cluster.configuration.document import ClusterConfig, ConfigEntry
from objstore.cluster.configuration.record import read_record, write_record
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.middleware.encryption.root_secrets import SECRET_BYTES_MIN
from objstore.proxy.s3.minio_behaviour import MINIO_DEFAULTS
from objstore.proxy.server.register import RegisterUnavailable
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.comments import has_comment
from objstore.runtime.config.site import SITE_ENTRY
from objstore.runtime.process import lock

HIDDEN = "(secret)"
_VALUE_MAX = 4096
_MINIO_SWITCH = "s3api.minio_defaults"
_SUITED_TO_MACHINE = frozenset({"proxy-server.workers", "object-replicator.sync_method"})
_KEY_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")


def list_settings(directory: ClusterDirectory, name: str = "", *, is_remote: bool = False) -> dict[str, Any]:
    """Returns the `version`, the ids of the named encryption `keys`, and all `settings` or those of one name."""
    draft, config = IniDraft(), read_record(directory).config
    node = NodeCatalog(directory, draft)
    stored = [each for each in config.entries if config.value(each) is not None and catalog.field_of(each)]
    names = node.resolve(name) if name else sorted({*node.names(), *stored})
    lines = CredentialLines(node, draft).values
    keys = sorted(each.removeprefix(f"{ROOT_SECRET}_") for each in lines if each.startswith(f"{ROOT_SECRET}_"))
    return {
        "version": config.version,
        "keys": keys,
        "settings": [
            _row(each, node, config) | {"fixed": catalog.why_fixed(each, is_remote=is_remote)} for each in names
        ],
    }


def change_settings(
    directory: ClusterDirectory,
    values: Mapping[str, str | None],
    author: str,
    *,
    is_remote: bool = False,
    if_versions: Mapping[str, int] | None = None,
) -> dict[str, Any]:
    """Sets settings in one version, and unsets those that are None. Returns the `version` and the state of `nodes`.

    if_versions: By full name, the version of the `change` that the caller has seen, or 0 if there was none.
    """
    node = NodeCatalog(directory, IniDraft())
    full = {name: value and value.strip() for text, value in values.items() for name in node.resolve(text)}
    for name, value in full.items():
        _check(name, value, is_remote=is_remote)
    NodeFiles(directory).check(full)
    if endangering := consistency_rules.endangering_change(directory, full):
        consistency_rules.check_tolerated(directory, endangering)
    previous: dict[str, str | None] = {}

    def changes(config: ClusterConfig) -> Mapping[str, str | None]:
        for name, seen in (if_versions or {}).items():
            entry = _change_of(name, config)
            if name in full and (entry.version if entry else 0) != seen and config.value(name) != full[name]:
                raise SettingRefused(f"Somebody else has changed this setting meanwhile, so nothing was saved: {name}")
        if all(value is None and name not in config.entries for name, value in full.items()):
            raise SettingRefused(f"{', '.join(values)}: the cluster's configuration has no such value")
        NodeFiles(directory).check(full)
        previous.update({name: config.value(name) for name in full})
        return full

    words = (
        name if value is None else f"{name}={HIDDEN if catalog.is_hidden(name, value) else value}"
        for name, value in full.items()
    )
    action = "unset" if all(value is None for value in full.values()) else "set"
    result = _store(directory, changes, full, author, action, *words)
    if endangering:
        try:  # A bucket may have begun to need it before the change reached every proxy.
            consistency_rules.check_tolerated(directory, endangering)
        except ConsistencyNeeded:
            _store(directory, lambda config: previous, previous, author, "take back", *previous)
            raise
    return result


def add_key(directory: ClusterDirectory, key_id: str, author: str) -> dict[str, Any]:
    """Generates a named encryption key, or restores an existing one on all nodes. Adds `is_new` to the result."""
    if _KEY_ID.fullmatch(key_id) is None:
        raise SettingRefused(f"{key_id!r:.80}: expected an ID of up to 64 letters, digits, hyphens and underscores")
    name, new = f"{ROOT_SECRET}_{key_id}", base64.b64encode(secrets.token_bytes(SECRET_BYTES_MIN)).decode()

    def changes(config: ClusterConfig) -> Mapping[str, str | None]:
        lines = NodeFiles(directory).credentials()
        if lines.place(name) is None:
            raise SettingRefused(f"{directory.proxy_conf} has no keymaster filter; see doc/operations/encryption.md")
        return {name: config.value(name) or lines.values.get(name) or new}

    result = _store(directory, changes, [name], author, "add-key", key_id)
    return result | {"is_new": read_record(directory).config.value(name) == new}


def store_entry(
    directory: ClusterDirectory, name: str, value: Callable[[ClusterConfig], str | None], author: str, *words: str
) -> dict[str, Any]:
    """Stores an entry that is not a line of an ini file. `words` describe the change in the journal."""
    return _store(directory, lambda config: {name: value(config)}, [name], author, *words)


def node_values(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the `values` that a directory's files have, each by storage node. A secret is replaced by a digest."""
    draft = IniDraft()
    node, key = NodeCatalog(directory, draft), load_cluster(directory.etc).secrets
    lines, material = CredentialLines(node, draft), key.prefix + b"\0" + key.suffix

    def shown(name: str, value: str) -> str:
        if not (value and (is_credential(name) or name == SITE_ENTRY or catalog.is_hidden(name, value))):
            return value
        return f"(secret {hmac.new(material, f'objstore config diff {value}'.encode(), 'sha256').hexdigest()[:6]})"

    values: dict[str, dict[str, list[str]]] = {name: {"": [shown(name, text)]} for name, text in lines.values.items()}
    for name in node.names():
        if not (catalog.is_of_one_node(name) or is_credential(name)):
            for each in node.places(name):
                found = values.setdefault(name, {}).setdefault(each.node, [])
                if (text := shown(name, _effective(name, node.value(each.place)))) not in found:
                    found.append(text)
    config = read_record(directory).config
    wanted = {name: shown(name, value) for name in config.entries if (value := config.value(name)) is not None}
    filters = [name for name in ("tempauth", "ldapauth", "keymaster") if lines.place(f"{name}.use")]
    return {"version": config.version, "values": values, "cluster": wanted, "filters": filters}


def differences(directory: ClusterDirectory) -> dict[str, Any]:
    """Returns the settings and credentials that differ between nodes or from the cluster's, and the `silent` nodes."""
    others = query_other_nodes(directory, lambda client, node: client.report(node, "config").plain(), REQUEST_TIMEOUT_S)
    is_alone = not is_multi_node(directory)
    reports = {_own_name(directory): node_values(directory), **others.good}
    wanted = max(reports.values(), key=lambda report: report["version"])["cluster"]
    rows = []
    for name in sorted({*wanted, *(name for report in reports.values() for name in report["values"])}):
        nodes: dict[str, list[str]] = {}
        for machine, report in sorted(reports.items()):
            is_missing = is_credential(name) and name.partition(".")[0] in report["filters"]
            for node, texts in report["values"].get(name, {"": ["(none)"]} if is_missing else {}).items():
                for text in texts:
                    known = nodes.setdefault(text, [])
                    known += {node if is_alone and node else machine} - {*known}
        if len({_meaning(name, text) for text in _compared(name, nodes, wanted)}) > 1:
            must_agree = is_credential(name) or name.rpartition(".")[2] in AGREED
            values = [{"value": text, "nodes": names} for text, names in nodes.items()]
            rows.append({"name": name, "must_agree": must_agree, "cluster": wanted.get(name), "values": values})
    silent = [{"name": name, "problem": problem} for name, problem in others.problems.items()]
    return {"differences": rows, "silent": silent}


def _compared(name: str, texts: Collection[str], wanted: Mapping[str, str]) -> list[str]:
    """Returns the values that should be equal. Those that the setup has chosen to suit a machine need not be."""
    if name in wanted:
        return [*texts, wanted[name]]
    if name in _SUITED_TO_MACHINE:
        return []
    of_one_machine = LOW_CPU_SETTINGS.get(name.rpartition(".")[2])
    return [_effective(name, None) if text == of_one_machine else text for text in texts]


def _store(
    directory: ClusterDirectory, changes: Changes, names: Collection[str], author: str, *words: str
) -> dict[str, Any]:
    with locked_replica(directory) as replica:
        before = read_record(directory)
        try:
            record = replica.synchronize(author, changes)
        except RegisterUnavailable as error:
            raise SettingRefused(
                f"the change was not confirmed, because the cluster cannot store it ({error}); it needs a majority of "
                "the nodes; check them with objstore status, and repeat the command"
            ) from None
        refusal = next((f"{name} {record.problems[name]}" for name in names if name in record.problems), "")
        if refusal and replica.register is None:
            write_record(directory, before)
            raise SettingRefused(f"{refusal}; nothing was changed")
    journal.note(directory, author, "config", *words)
    replies, silent = send_to_others(directory, record.config)
    own = _state(NodeReply(record.config, record.problems, lock.is_held(directory.run)), names)
    states = {_own_name(directory): own} | {name: _state(reply, names) for name, reply in replies.items()}
    certain = self_correcting(directory, record.config, silent) if silent else set()
    for name, problem in silent.items():
        when = "before it serves clients again" if name in certain else "when it is back"
        states[name] = "pending", f"it applies the change {when} ({problem})"
    nodes = [{"name": name, "state": state, "text": text} for name, (state, text) in sorted(states.items())]
    return {"version": max(record.config.entries[name].version for name in names), "nodes": nodes}


def _state(reply: NodeReply, names: Collection[str]) -> tuple[str, str]:
    problem = next((f"{name} {reply.problems[name]}" for name in (*names, LATEST_CHANGE) if name in reply.problems), "")
    if not problem and not reply.is_running:
        return "pending", "its files have the change, which takes effect when its servers start"
    return ("refused", problem) if problem else ("applied", "")


def _own_name(directory: ClusterDirectory) -> str:
    return connect(directory).me.name if is_multi_node(directory) else THIS_MACHINE


def _check(name: str, value: str | None, *, is_remote: bool) -> None:
    if reason := catalog.why_fixed(name, is_remote=is_remote):
        raise SettingRefused(f"{name} cannot be changed this way: {reason}")
    # A reference such as %(fernet_keys)s would copy a secret into a setting that is shown.
    if value and (len(value) > _VALUE_MAX or not value.isprintable() or "%(" in value.replace("%(here)s", "")):
        raise SettingRefused(f"{name}: expected one line of up to {_VALUE_MAX} characters, without %(name)s")
    if value and has_comment(name.rpartition(".")[2], value):
        raise SettingRefused(f"{name}: a # or ; at the beginning or after a space would begin a comment")
    if value and (expected := expectation_for(name, value)):
        raise SettingRefused(f"{name}: expected {expected}")
    if value and not value.isascii() and name.startswith(("objstore.", "swift-constraints.")):
        raise SettingRefused(f"{name}: expected ASCII text")


def _effective(name: str, value: str | None) -> str:
    definition = catalog.field_of(name)
    return value if value is not None else "" if definition is None else str(definition.metadata["default"])


def _default(name: str, node: NodeCatalog) -> str:
    """Returns the value of a setting that is not set. For some of the S3 API, it depends on minio_defaults."""
    component, _, key = name.rpartition(".")
    if component == "s3api" and key in MINIO_DEFAULTS:
        switches = (_effective(_MINIO_SWITCH, node.value(each.place)) for each in node.places(_MINIO_SWITCH))
        if any(_meaning(_MINIO_SWITCH, text) == repr(True) for text in switches):
            return MINIO_DEFAULTS[key]
    return _effective(name, None)


def _meaning(name: str, text: str) -> str:
    """Returns the same text for equal values, such as yes and true."""
    definition = catalog.field_of(name)
    try:
        return text if definition is None else repr(definition.metadata["kind"].parse(text))
    except ValueError:
        return text


def _change_of(name: str, config: ClusterConfig) -> ConfigEntry | None:
    entry = config.entries.get(name)
    return entry if entry and entry.value is not None and not is_credential(name) else None


def _row(name: str, node: NodeCatalog, config: ClusterConfig) -> dict[str, Any]:
    definition, entry = catalog.field_of(name), _change_of(name, config)
    assert definition is not None, "the name was resolved"
    found, default = [node.value(each.place) for each in node.places(name)], _default(name, node)
    values = list(dict.fromkeys(default if value is None else value for value in found or [config.value(name)]))
    is_hidden = any(catalog.is_hidden(name, value) for value in values)
    is_stored = entry is not None and values == [entry.value]
    return {
        "name": name,
        "value": HIDDEN if is_hidden and any(values) else " | ".join(values),
        "source": "cluster" if is_stored else "file" if any(each is not None for each in found) else "default",
        "is_secret": is_hidden,
        "default": default,
        "expected": definition.metadata["kind"].expected,
        "description": definition.metadata["doc"],
        "change": entry and {"version": entry.version, "author": entry.author, "time": entry.time},
    }
