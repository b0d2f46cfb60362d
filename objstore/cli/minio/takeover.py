"""objstore server on MinIO's drives: imports their data into a hidden folder on each, which then serves as the drive.

    DRIVE/.objstore-drive/              everything that objstore writes
    DRIVE/.objstore-drive/import.db     the import's state, on one drive
    DRIVE/.objstore-drive/imported      on every drive once the import has ended: complete or partial
    DRIVE/.objstore-drive/not-imported  after a partial import, one line for each item that it lacks

Until one drive has that last file, the cluster runs only for the import, on a port that no client knows. Afterwards
MinIO's files are never read again. See doc/decisions/0080-minio-drives.md.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.cluster.options import owner_key
from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.environment import option_value
from objstore.cli.minio.free_space import check_free_space
from objstore.cli.minio.private_cluster import private_cluster
from objstore.cli.objects.remote import with_s3
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.core.sizes import describe_size
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER, SYSTEM_FOLDER, is_minio_drive

VARIABLE = "OBJSTORE_IMPORT_MINIO"
_COMPLETE, _PARTIAL = "complete", "partial"
_MODES = (
    dict.fromkeys(("1", "true", "yes", "on"), _COMPLETE)
    | dict.fromkeys(("", "0", "false", "no", "off"), "")
    | {_PARTIAL: _PARTIAL}
)
_STATE_FILE, _END_FILE, _LOSSES_FILE = "import.db", "imported", "not-imported"
_ATTEMPTS = 3
"""How often the import runs until its problems cannot be due to a failed request."""
_MANUAL = "doc/operations/import.md"
_ELSEWHERE = "start objstore on empty drives, and copy the data with objstore import"
_ACCEPT = f"to serve without these items, set {VARIABLE}={_PARTIAL}; MinIO's files keep them (see {_MANUAL})"


def plan(named: Sequence[Path], terminal: Terminal, *, has_peers: bool) -> tuple[Sequence[Path], PendingImport | None]:
    """Returns the cluster's drives, and the import that must precede its start. Raises CommandError."""
    text = option_value(terminal.environ, VARIABLE)
    if text.lower() not in _MODES:
        raise CommandError(f"{VARIABLE}={text!r:.80}: expected true, {_PARTIAL} or false", code=USAGE)
    own, minios = [drive / OWN_FOLDER for drive in named], [drive for drive in named if is_minio_drive(drive)]
    has_begun = any(map(os.path.isdir, own))
    if not has_begun and (not minios or any(map(_is_drive_of_cluster, named))):
        return named, None
    if result := next(filter(None, map(_result_on, own)), ""):
        if minios:
            terminal.report_problem(_reminder(minios, own))
        _record(own, result)  # A drive may have been replaced, or the last start may have been killed halfway.
        return own, None
    if not minios:
        raise CommandError(
            f"{named[0]}: the import has not ended, but MinIO's files are gone; restore them, or remove {OWN_FOLDER} "
            "from each drive to start without any data"
        )
    if has_peers:
        raise CommandError(f"{minios[0]}: MinIO's data on several hosts cannot be taken over; {_ELSEWHERE}")
    if not _MODES[text.lower()]:
        state = "whose import has not ended" if has_begun else "which objstore has not touched"
        raise CommandError(
            f"{minios[0]}: holds MinIO's data ({SYSTEM_FOLDER}), {state}",
            f"to take it over, stop MinIO and set {VARIABLE}=true: objstore then copies the buckets and users into "
            f"{minios[0] / OWN_FOLDER}, which needs as much space again, and serves them",
            "MinIO's files stay unchanged, so you can go back to MinIO until you remove them",
            f"alternatively, {_ELSEWHERE} (see {_MANUAL})",
        )
    for drive in named:
        if os.path.isdir(drive) and not os.access(drive, os.W_OK):
            raise CommandError(
                f"{drive}: user {os.getuid()} cannot write to it; run objstore as MinIO's user, or use the image "
                "objstore:minio, which runs as root"
            )
    return own, PendingImport(named, own, accepts_losses=_MODES[text.lower()] == _PARTIAL)


@dataclass(frozen=True, slots=True)
class PendingImport:
    """named: MinIO's drives. own: The hidden folder on each."""

    named: Sequence[Path]
    own: Sequence[Path]
    accepts_losses: bool

    def run(
        self, directory: ClusterDirectory, options: argparse.Namespace, terminal: Terminal, declaration: Declaration
    ) -> None:
        """Imports everything, given the arguments of the `up` that follows. Raises CommandError."""
        # These imports are deferred, because the servers would otherwise keep their memory after every start.
        from objstore.cli.importing.display import ImportDisplay
        from objstore.cli.importing.drives import DriveReader
        from objstore.cli.importing.runs import INCOMPLETE, ImportRun

        arguments = self._arguments(directory, is_json=options.log_format == "json")
        display = ImportDisplay(terminal, is_json=arguments.json, is_dry=False, keeps_problems=True)
        root = None if owner_key.lone_secret(terminal.environ) else owner_key.chosen_pair(terminal.environ)
        reader = DriveReader.open(arguments, display, self.named, root.id if root else "")
        survey = reader.survey
        if survey.problems and not self.accepts_losses:
            raise CommandError(f"the {survey.problems} item(s) above cannot be imported", _ACCEPT, code=INCOMPLETE)
        check_free_space(self.own, survey.versions, survey.size_bytes, options)
        display.notice(
            f"importing {survey.versions} version(s) with {describe_size(survey.size_bytes)} from MinIO's files; "
            "clients are served afterwards, and an interrupted import continues with the next start"
        )
        with private_cluster(directory, options, terminal, declaration):
            for _ in range(_ATTEMPTS):
                run = ImportRun(arguments, terminal, display, reader)
                code = with_s3(arguments, terminal, run.run_with_s3)
                if code == OK or not run.has_retried:
                    break
            else:
                raise CommandError("the import's requests keep failing; the next start continues it", code=FAILED)
        if code != OK and not self.accepts_losses:
            raise CommandError("the items above were not imported", _ACCEPT, code=INCOMPLETE)
        result = _PARTIAL if code != OK or survey.problems else _COMPLETE
        if result == _PARTIAL:
            _record_losses(self.own, display.problem_lines)
        if not _record(self.own, result):
            raise CommandError(f"{self.own[0] / _END_FILE}: cannot be written", code=FAILED)
        terminal.report_problem(_reminder(list(filter(is_minio_drive, self.named)), self.own))

    def _arguments(self, directory: ClusterDirectory, *, is_json: bool) -> argparse.Namespace:
        """Returns the options of the equivalent `objstore import`."""
        from objstore.cli.importing.command import add_arguments

        states = [drive / _STATE_FILE for drive in self.own]
        state = next(filter(os.path.exists, states), states[0])
        parser = argparse.ArgumentParser()
        add_arguments(parser)
        # The proxy is on a loopback address, which the certificate need not name.
        words = ["--final", "--insecure", f"--state={state}", f"--cluster={directory.root}", *["--json"] * is_json]
        return parser.parse_args([*words, str(self.named[0])])


def _is_drive_of_cluster(drive: Path) -> bool:
    """Returns whether a cluster uses the drive as a whole. Its start then warns of MinIO's drives."""
    with suppress(OSError):
        return bool(read_labels(drive) or read_labels(drive / LINKED_DATA))
    return False


def _result_on(own: Path) -> str:
    with suppress(OSError):
        return _COMPLETE if (own / _END_FILE).read_bytes().strip() == _COMPLETE.encode() else _PARTIAL
    return ""


def _record(own: Sequence[Path], result: str) -> bool:
    """Returns whether any drive has the result. A failed or full drive must not prevent the start."""
    for folder in own:
        with suppress(OSError):
            if not _result_on(folder):
                Fs().replace_file(str(folder / _END_FILE), f"{result}\n".encode())
    return any(map(_result_on, own))


def _record_losses(own: Sequence[Path], lines: Iterable[str]) -> None:
    content = "".join(f"{line}\n" for line in lines).encode()
    for folder in own:
        with suppress(OSError):
            Fs().replace_file(str(folder / _LOSSES_FILE), content)


def reason_to_keep(own: Sequence[Path]) -> str:
    """Returns why MinIO's files beside these hidden folders are still needed, or ""."""
    minios = [folder.parent for folder in own if is_minio_drive(folder.parent)]
    if not minios:
        return ""
    # MinIO stages every write in this folder, and replaces the folder when it starts.
    used_ns = max(_modified_ns(drive / SYSTEM_FOLDER / "tmp" for drive in minios), default=0)
    if used_ns > min(_modified_ns(folder / _END_FILE for folder in own), default=used_ns):
        return (
            f"MinIO has run since the import, and objstore lacks whatever it has stored; keep {_files_in(minios)} "
            f"until you have copied that (see {_MANUAL})"
        )
    if _PARTIAL in map(_result_on, own):
        lists = [folder / _LOSSES_FILE for folder in own]
        listed = next(filter(os.path.exists, lists), lists[0])
        return f"the import was partial, so {_files_in(minios)} have the only copy of the items in {listed}"
    return ""


def _reminder(minios: Sequence[Path], own: Sequence[Path]) -> str:
    """Says whether MinIO's files may be removed."""
    if reason := reason_to_keep(own):
        return f"warning: {reason}"
    return (
        f"note: {_files_in(minios)} have been imported, and are no longer read or updated; when you are satisfied, "
        f"remove everything except {OWN_FOLDER} from each drive"
    )


def _files_in(minios: Sequence[Path]) -> str:
    return f"MinIO's files in {minios[0]}{' and the other drives' * (len(minios) > 1)}"


def _modified_ns(paths: Iterable[Path]) -> Iterator[int]:
    for path in paths:
        with suppress(OSError):
            yield path.stat().st_mtime_ns
