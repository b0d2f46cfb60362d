"""The folder that receives the objects.

An object becomes the file <account>/<bucket>/<key>. If that name could leave the folder, is not accepted by its file
system or is taken, the file is .renamed/<digest of the name>-<its last letters> instead. Objects arrive in a fixed
order, so a repeated run chooses the same names.

A file appears only when it is complete and verified. It has the time of its object, by which a later run recognizes it.
"""

import errno
import hashlib
import os
import re
import stat
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import BinaryIO, NamedTuple

from objstore.cli.rescue.catalog import RescueCatalog

WORK = ".rescue"
"""The folder of the catalog, the report and the file that is being written. It also marks the folder as rescue's."""
_RENAMED = ".renamed"
_UNUSABLE_NAME = frozenset({errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ, errno.EEXIST, errno.ENOTDIR, errno.EISDIR})
_TAIL_CHARACTERS = 40
_TAKEN = "file"


class RescuedFile(NamedTuple):
    """`path` is relative to the folder. `is_new` is false if an earlier run has written the file."""

    path: str
    is_new: bool
    is_renamed: bool


class RescueFolder:
    """All methods raise OSError if the folder cannot be written."""

    def __init__(self, root: Path, catalog: RescueCatalog) -> None:
        self._root = root
        self._catalog = catalog

    def make_directory(self, parts: Sequence[str]) -> bool:
        """Creates the directory for an object that marks a folder, and returns False if the name cannot be used."""
        try:
            if is_safe := all(map(_is_safe, parts)):
                os.makedirs(self._root.joinpath(*parts), exist_ok=True)
            return is_safe
        except OSError as error:
            if error.errno in _UNUSABLE_NAME:
                return False
            raise

    def put(
        self, parts: Sequence[str], size: int, time_ns: int, fill: Callable[[BinaryIO], None], *, is_folder_too: bool
    ) -> RescuedFile:
        """Writes an object unless it is there. Exceptions of `fill` pass through, and leave no file.

        is_folder_too: Whether other objects need the name for their directory.
        """
        name = "/".join(parts)
        if not is_folder_too and all(map(_is_safe, parts)):
            try:
                return RescuedFile(name, self._put(self._root / name, size, time_ns, fill), is_renamed=False)
            except OSError as error:
                if error.errno not in _UNUSABLE_NAME:
                    raise
        digest = hashlib.sha256(name.encode("utf-8", "surrogatepass")).hexdigest()[:32]
        name = f"{_RENAMED}/{digest}-{re.sub(r'[^A-Za-z0-9._-]', '_', name[-_TAIL_CHARACTERS:]).rstrip('.')}"
        return RescuedFile(name, self._put(self._root / name, size, time_ns, fill), is_renamed=True)

    def _put(self, path: Path, size: int, time_ns: int, fill: Callable[[BinaryIO], None]) -> bool:
        try:
            found = os.lstat(path)
        except FileNotFoundError:
            found = None
        # A file system that ignores case has one file for several names.
        if found and (not stat.S_ISREG(found.st_mode) or self._catalog.is_marked(_TAKEN, str(found.st_ino))):
            raise FileExistsError(errno.EEXIST, os.strerror(errno.EEXIST), str(path))
        is_new = found is None or (found.st_size, found.st_mtime_ns) != (size, time_ns)
        if is_new:
            partial = self._root / WORK / "partial"
            try:
                with open(partial, "wb") as file:
                    fill(file)
                    file.flush()
                    os.utime(file.fileno(), ns=(time_ns, time_ns))
                    os.fsync(file.fileno())
                os.makedirs(path.parent, exist_ok=True)
                os.rename(partial, path)
            finally:
                partial.unlink(missing_ok=True)
        self._catalog.mark(_TAKEN, str(os.lstat(path).st_ino))
        return is_new


def _is_safe(part: str) -> bool:
    return part not in ("", ".", "..") and re.search("[\x00-\x1f\x7f\ud800-\udfff]", part) is None
