"""The files of DIR/etc as one value, which is the content of a sealed copy.

The content is the zlib stream of a JSON object: {relative path: {"mode": permissions, "data": base64}}. A folder has no
data. A symbolic link is stored as the file or the folder that it leads to.
"""

import base64
import json
import os
import stat
import zlib
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from objstore.cluster.recovery.sealed_copy import BYTES_MAX, UnusableCopy
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs

_FILES_MAX = 20_000
_DEPTH_MAX = 8
_TOTAL_BYTES_MAX = BYTES_MAX // 2
"""Leaves room for base64."""
GENERATION_FILE = ".generation"
"""It changes with every copy (drive_copies.py), so it is no part of one, and neither are its temporary files."""
_OLD_BUILDERS = "backups"

EtcSignature = dict[str, tuple[int, ...]]
"""The state of each file by its relative path. Any change to a file changes it."""


class NotCopied(DomainError):
    """The configuration cannot be copied in its present state. The message gives the reason."""


class BeingChanged(NotCopied):
    """Another process has changed the configuration meanwhile, so a later attempt can succeed."""

    def __init__(self, etc: Path) -> None:
        super().__init__(f"{etc} is being changed")


def signature_of(etc: Path) -> EtcSignature:
    """Raises NotCopied or OSError."""
    found: EtcSignature = {}
    for name, status in _files(str(etc), ""):
        is_file = stat.S_ISREG(status.st_mode)
        found[name] = (
            (status.st_size, status.st_mode, status.st_ino, status.st_ctime_ns) if is_file else (0, status.st_mode)
        )
        if len(found) > _FILES_MAX:
            raise NotCopied(f"{etc} has more than {_FILES_MAX} files")
    return found


def encoded(etc: Path, signature: EtcSignature) -> bytes:
    """Returns the JSON of the files in a signature. Equal files give equal bytes. Raises NotCopied or OSError."""
    if sum(size for size, *_ in signature.values()) > _TOTAL_BYTES_MAX:
        raise NotCopied(f"{etc} is larger than {_TOTAL_BYTES_MAX >> 20} MiB")
    files: dict[str, dict[str, int | str]] = {}
    for name, (_, mode, *_) in sorted(signature.items()):
        files[name] = {"mode": mode & 0o777}
        if stat.S_ISREG(mode):
            with suppress(FileNotFoundError):  # The signature has then changed too.
                files[name]["data"] = base64.b64encode((etc / name).read_bytes()).decode()
    if signature_of(etc) != signature:
        raise BeingChanged(etc)
    return json.dumps(files).encode()


def extract(content: bytes, draft: Path, fs: Fs) -> None:
    """Durably writes the files of a copy's content into an empty directory. Raises UnusableCopy or OSError."""
    for name, mode, data in _entries(content):
        path = draft / name
        fs.make_directories(str(path if data is None else path.parent))
        if data is None:
            path.chmod(mode | stat.S_IRWXU)
        else:
            fs.replace_file(str(path), data, mode)


def contents_of(content: bytes) -> dict[str, bytes]:
    """Returns the files of a copy's content by their paths. Raises UnusableCopy."""
    return {name: data for name, _, data in _entries(content) if data is not None}


def _entries(content: bytes) -> Iterator[tuple[str, int, bytes | None]]:
    """Yields the path, the mode and the data of each file. A folder has None."""
    try:
        files = Fields.parse(zlib.decompressobj().decompress(content, BYTES_MAX), "content")
        for name in files.names(_FILES_MAX):
            if not {"", ".", ".."}.isdisjoint(name.split("/")) or "\0" in name:
                raise ValueError(name)
            entry = files.object(name)
            data = base64.b64decode(entry.long_text("data", BYTES_MAX)) if "data" in entry else None
            yield name, entry.number("mode", 0, 0o777), data
    except BadFields, ValueError, zlib.error:
        raise UnusableCopy("has invalid content") from None


def _is_left_out(name: str) -> bool:
    return name.endswith(".lock") or name == _OLD_BUILDERS or name.startswith((GENERATION_FILE, f".{GENERATION_FILE}"))


def _files(folder: str, prefix: str) -> Iterator[tuple[str, os.stat_result]]:
    with os.scandir(folder) as entries:
        found = [entry for entry in entries if not _is_left_out(entry.name)]
    for entry in found:
        try:
            status = entry.stat()
        except FileNotFoundError:  # A dangling link, or a temporary file that has been renamed.
            continue
        if stat.S_ISREG(status.st_mode):
            yield prefix + entry.name, status
        elif stat.S_ISDIR(status.st_mode) and prefix.count("/") < _DEPTH_MAX:
            yield prefix + entry.name, status
            yield from _files(entry.path, f"{prefix}{entry.name}/")
