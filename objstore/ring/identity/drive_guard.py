"""Decides from its labels (drive_label.py) whether a mounted drive is the one that belongs at its mount point.

A drive without labels is new, or was written by Swift or an earlier release. It is accepted and labelled, unless its
data was written with other hash secrets. A drive that has lost its extended attributes is refused (attribute_mark.py).

Each decision is cached until the labels, the mount or the rings change, so a request costs one stat(). An unreadable
drive is not refused here, because the operation that uses it reports that error.
"""

import logging
import os
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from objstore.ring.identity import attribute_mark, format_mark
from objstore.ring.identity.drive_label import (
    DIRECTORY,
    DriveLabel,
    foreign_label,
    has_other_id,
    misplaced_label,
    read_labels,
    write_label,
)
from objstore.ring.identity.places import LivePlaces, Places
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import minio_refusal

RECHECK_S = 60.0
"""The age at which a cached decision is made again. This also retries a label that could not be written."""
READ_S = 1.0
"""How long a listing waits for the labels of a folder that the rings do not name. It waits once for a hung folder."""

_log = logging.getLogger("objstore.drives")


class _Decision(NamedTuple):
    stamp: tuple[int, int, int]
    places: Places
    until_s: float
    problem: str


class DriveGuard:
    """The guard (runtime/disk/drive_guards.py) of one server's `devices` directory. Thread-safe.

    foreign_file: Returns a file which shows that a drive holds another cluster's data, or None.
    stripped_file: Returns a file which shows that a drive has lost all extended attributes, or None.
    other_node: Returns the name of another node that has left its configuration on a drive, or "".
    old_copy: Returns why a drive is too old to be used, or "".
    fs: Writes labels. Without it, the guard only reads, and logs nothing.
    """

    def __init__(
        self,
        root: Path | str,
        cluster: str,
        places: LivePlaces,
        *,
        foreign_file: Callable[[Path], Path | None] = lambda drive: None,
        fs: Fs | None = None,
        monotonic: Callable[[], float] = time.monotonic,
        stripped_file: Callable[[Path], Path | None] = lambda drive: None,
        other_node: Callable[[Path], str] = lambda drive: "",
        old_copy: Callable[[Path], str] = lambda drive: "",
    ) -> None:
        self.cluster = cluster
        self.places = places
        self._root = os.path.realpath(root)
        self._foreign_file = foreign_file
        self._stripped_file = stripped_file
        self._other_node = other_node
        self._old_copy = old_copy
        self._fs = fs
        self._monotonic = monotonic
        self._decisions: dict[str, _Decision] = {}
        self._reading: dict[str, float] = {}

    def problem(self, name: str) -> str:
        places, known = self.places.current, self._decisions.get(name)
        path = f"{self._root}/{name}"
        try:
            try:
                status = os.stat(f"{path}/{DIRECTORY}")
            except FileNotFoundError:
                status = os.stat(path)
            stamp = status.st_dev, status.st_ino, status.st_ctime_ns
            if known and known.stamp == stamp and known.places is places and self._monotonic() < known.until_s:
                return known.problem
            problem = self._decide(name, path, places)
        except OSError:
            return known.problem if known else ""
        self._decisions[name] = _Decision(stamp, places, self._monotonic() + RECHECK_S, problem)
        if self._fs is not None and problem != (known.problem if known else ""):
            if problem:
                _log.error("device=%s: %s", name, problem)
            else:
                _log.info("device=%s: the drive is in use again", name)
        return problem

    def attribute_problem(self, name: str) -> str:
        """Returns the result of problem() for a drive that has lost its extended attributes, or "". Raises OSError."""
        path = f"{self._root}/{name}"
        if attribute_mark.is_marked(path, read_labels(path)) or attribute_mark.is_loss_accepted(path):
            return ""
        if (file := self._stripped_file(Path(path))) is None:
            return ""
        place = os.path.realpath(path)
        return (
            f"the drive at {place} is not used and is left unchanged, because it has lost the extended attributes that "
            f"hold the metadata of objects such as {file.relative_to(path)}, as after cp -rp or plain tar; copy it "
            "again with cp -a, rsync -aHX or tar --xattrs, or see doc/operations/drives.md"
        )

    def is_drive(self, name: str) -> bool:
        """Returns True for a drive that the rings name on this node, or that they used to name at this server.

        If the rings do not name this server, every folder counts unless it is labelled for another place.
        """
        places = self.places.current
        if name in places.on_machine:
            return True
        labels = self._labels_in_time(name)
        if not places.own_names:
            return all((label.cluster, label.name) == (self.cluster, name) for label in labels.values())
        return any(
            (label.cluster, label.name) == (self.cluster, name) and not places.own_addresses.isdisjoint(label.addresses)
            for label in labels.values()
        )

    def _labels_in_time(self, name: str) -> Mapping[str, DriveLabel]:
        """Reads a folder's labels, and returns none if it fails or hangs.

        A dead drive may stay mounted after it has left the rings.
        """

        def read() -> Mapping[str, DriveLabel]:
            try:
                return read_labels(f"{self._root}/{name}")
            except OSError:
                return {}
            finally:
                self._reading.pop(name, None)

        now_s = self._monotonic()
        if now_s - self._reading.setdefault(name, now_s) >= READ_S:
            return {}
        return call_with_timeout({name: read}, READ_S).get(name, {})

    def _decide(self, name: str, path: str, places: Places) -> str:
        labels = read_labels(path)
        if (label := foreign_label(labels, self.cluster)) is not None:
            return (
                f"the drive at {path} is not used, because it belongs to another cluster ({label.cluster}, as "
                f"{label.place}; this cluster is {self.cluster}); mount the right drive there"
            )
        if (label := misplaced_label(labels, name, places)) is not None:
            return (
                f"the drive at {path} is not used, because it is mounted in another drive's place: it is {label.place} "
                "of this cluster; mount each drive at its own place"
            )
        if has_other_id(labels, name, places) and (node := self._other_node(Path(path))):
            return (
                f"the drive at {path} is not used, because it is mounted in another drive's place: it belongs to "
                f"{node}, which had this node's address before; mount each drive at its own place"
            )
        if not labels and (refusal := minio_refusal(Path(path))):
            return refusal
        if not labels and (file := self._foreign_file(Path(path))) is not None:
            return (
                f"the drive at {path} is not used, because it holds data of another cluster ({file.relative_to(path)} "
                "was written with other hash secrets); mount the right drive there"
            )
        if problem := self.attribute_problem(name) or self._old_copy(Path(path)):
            return problem
        if self._fs is not None:
            try:
                self._label(self._fs, name, labels, places)
            except OSError as error:
                # A full or read-only drive must go on serving reads and deletes.
                _log.warning("device=%s: the drive's label cannot be written and will be retried: %s", name, error)
        return ""

    def _label(self, fs: Fs, name: str, labels: Mapping[str, DriveLabel], places: Places) -> None:
        path = f"{self._root}/{name}"
        # A drive gets writes also if this server's rings do not name it yet, and data without the mark counts as old.
        if not (format_mark.is_marked(Path(path)) or format_mark.has_data(Path(path))):
            format_mark.mark(fs, Path(path))
        for ring_name, ring in places.rings.items():
            if name in ring.own:
                found, label = labels.get(ring_name), DriveLabel.of(self.cluster, ring.own[name])
                if found is None or found != label or not found.has_checksum:
                    write_label(fs, path, ring_name, label)
                if not attribute_mark.is_marked(path, [ring_name]):
                    attribute_mark.mark(fs, path, ring_name)
