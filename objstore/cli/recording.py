"""The audit records of commands that work on a node's files, and therefore pass neither the proxy nor the console.

A command line can contain secrets, so a record shows the values of only those arguments that are listed here.
"""

import argparse
import shlex
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, suppress
from pathlib import Path

from objstore.admin import journal
from objstore.cli.environment import value_of
from objstore.cli.terminal import FAILED, INTERRUPTED, CommandError, Terminal
from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.directory import ClusterDirectory
from objstore.core.activity.json_lines import json_lines
from objstore.core.activity.record import COMMAND, RequestRecord
from objstore.core.activity.redaction import REDACTED
from objstore.runtime.config.cluster import FILE_NAME, RecordingSettings, load_cluster
from objstore.runtime.config.errors import EX_CONFIG, ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.process.current import acting_as

_SHOWN_ARGUMENTS = frozenset(
    """
    account backlog_limit bucket by client drive drives expires groups min_part_hours mode name
    node path policy read replicas status user weight when_full write zone
    """.split()
)
_OMITTED_ARGUMENTS = frozenset({"action", "directory", "cluster", "conf", "given", "in_environment"})
_DETAIL_MAX = 4096
_RULE = "has access to the node's files"


def swift_dir_of_command(arguments: argparse.Namespace, environ: Mapping[str, str]) -> Path | None:
    """Returns the directory with the swift.conf that a command works on, or None if it names none that exists."""
    given = vars(arguments).get("conf") or vars(arguments).get("directory") or vars(arguments).get("dir")
    if given is None and "directory" in arguments and (default := value_of(environ, "OBJSTORE_CLUSTER")):
        given = Path(default)
    if not isinstance(given, Path):
        return None
    try:
        directory = ClusterDirectory.named(given)
    except OSError:  # The command reports this, unless it has other drives.
        return None
    return next((place for place in (directory.etc, directory.root) if _has_swift_conf(place)), None)


def shown_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> str:
    """Returns the arguments that differ from their defaults, as NAME=VALUE."""
    return shlex.join(
        _words({name: value for name, value in vars(arguments).items() if value != parser.get_default(name)})
    )


def recorded(run: Callable[[], int], swift_dir: Path | None, action: str, detail: str, terminal: Terminal) -> int:
    """Runs a command and records it, also if it raises. The changes that it notes in the journal replace `detail`."""
    if swift_dir is None or not _has_swift_conf(swift_dir):
        return run()
    before, began_s, code = _settings(swift_dir), time.time(), FAILED
    with journal.collecting() as changes:
        try:
            code = run()
            return code
        except CommandError as error:
            code = error.code
            raise
        except ConfigError:
            code = EX_CONFIG
            raise
        except KeyboardInterrupt:
            code = INTERRUPTED
            raise
        finally:
            record = RequestRecord(
                began_s,
                uuid.uuid4().hex,
                COMMAND,
                action,
                user=journal.current_author(terminal.environ),
                client=terminal.environ.get("SSH_CLIENT", "").partition(" ")[0][:64],
                status=code,
                error="" if code == 0 else "Interrupted" if code == INTERRUPTED else "CommandFailed",
                duration_s=time.time() - began_s,
                rule=_RULE,
                detail=("; ".join(changes) or detail)[:_DETAIL_MAX],
            )
            _store(record, swift_dir, before, terminal)


def as_owner_of(swift_dir: Path) -> AbstractContextManager[None]:
    """Makes root act as the owner of swift.conf, so that the servers can append to the files that a command creates."""
    return acting_as((swift_dir / FILE_NAME).stat())


def _words(values: Mapping[str, object]) -> Iterator[str]:
    for name, value in values.items():
        if name == "words" and isinstance(value, list):
            # Only the names of settings are shown. In the form NAME VALUE, the value may contain "=" too.
            words = value if value and "=" in value[0] else value[:1]
            yield from (word.partition("=")[0] for word in words if "=" in word or word is value[0])
        elif isinstance(value, bool):
            yield name if value else f"no-{name}"
        elif name not in _OMITTED_ARGUMENTS and value not in (None, []):
            text = ",".join(map(str, value)) if isinstance(value, list | tuple) else value
            yield f"{name}={text if name in _SHOWN_ARGUMENTS or isinstance(value, int | float) else REDACTED}"


def _has_swift_conf(directory: Path) -> bool:
    with suppress(OSError):
        return presence.is_file(directory / FILE_NAME)
    return False


def _settings(swift_dir: Path) -> RecordingSettings:
    with suppress(ConfigError):
        return load_cluster(swift_dir).recording
    return RecordingSettings()


def _store(record: RequestRecord, swift_dir: Path, before: RecordingSettings, terminal: Terminal) -> None:
    """Writes a record to the present destinations, and to those that the command has just taken out of the settings."""
    after = _settings(swift_dir)
    targets = tuple({*before.audit_targets, *after.audit_targets})
    by_file = {each.audit_file: NodeRecords.beside(swift_dir, each) for each in (before, after) if each.audit_file}
    records = NodeRecords.beside(swift_dir, after._replace(audit_targets=targets))
    if not (by_file or records.is_wanted()):
        return
    lines = json_lines([record], records.node_name())
    for write in (records.append_to_spool, *(each.append_to_audit_file for each in by_file.values())):
        try:
            with as_owner_of(swift_dir):
                write(lines)
        except OSError as error:
            terminal.report_problem(f"this command could not be added to the audit log: {error}")
