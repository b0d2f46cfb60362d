"""Simulated hard disks with real file systems. hard_disk.c has the model. They need root, FUSE and loop devices."""

import json
import os
import subprocess
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from tests.clients import tools
from tests.support.cluster import until
from tests.support.mounts import CannotMount
from tests.support.packages import apt_install, programs, run

FORMATS = {"xfs": ("-q",), "ext4": ("-q", "-E", "assume_storage_prezeroed=1")}
"""The options of mkfs for each file system. ext4 would otherwise initialize its inodes during the first hours."""
SIZE_BYTES = 64 << 30
_SOURCE = Path(__file__).with_name("hard_disk.c")
_RELEASE_S = 30.0


class HardDisk:
    """A formatted drive, which is mounted at `path` within its block. Raises CannotMount or ToolsMissing."""

    def __init__(self, path: Path, file_system: str = "xfs") -> None:
        self.path, self._file_system = path, file_system
        self._image, self._raw = path.with_suffix(".image"), path.with_suffix(".raw")
        self._stack = ExitStack()

    def __enter__(self) -> HardDisk:
        if os.geteuid() or not all(map(os.path.exists, ("/dev/fuse", "/dev/loop-control"))):
            raise CannotMount("simulated hard disks need root, /dev/fuse and loop devices")
        with ExitStack() as stack:
            for folder in (self.path, self._raw):
                folder.mkdir(parents=True)
            stack.callback(self._image.unlink, missing_ok=True)
            self._format()
            run([str(_simulator()), str(self._image), str(self._raw)])
            stack.callback(self._stop_simulator)
            self._device = run(["losetup", "--find", "--show", "--direct-io=on", f"{self._raw}/disk"]).strip()
            stack.callback(run, ["losetup", "--detach", self._device])
            self._mount()
            stack.callback(self._unmount)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def work(self) -> Counter[str]:
        """Returns busy_s, requests, seeks, flushes, read_bytes and written_bytes. This waits while the drive pauses."""
        return Counter(json.loads((self._raw / "stats").read_text()))

    def pause(self, seconds: float) -> None:
        """Delays the next request, like a drive that has to spin up, or a shingled one whose cache is full."""
        with open(self._raw / "pause", "r+b", buffering=0) as file:
            file.write(str(seconds).encode())

    def empty_caches(self) -> None:
        """Mounts the file system again. No process may use it."""
        self._unmount()
        self._mount()

    def replace(self) -> None:
        """Formats the drive again. No process may use it."""
        self._unmount()
        self._format()
        run(["blockdev", "--flushbufs", self._device])
        self._mount()

    def _format(self) -> None:
        with open(self._image, "wb") as image:
            image.truncate(SIZE_BYTES)
        name = f"mkfs.{self._file_system}"
        mkfs = programs({name: "xfsprogs" if self._file_system == "xfs" else "e2fsprogs"})[name]
        run([str(mkfs), *FORMATS[self._file_system], str(self._image)])

    def _mount(self) -> None:
        run(["mount", "-o", "noatime", self._device, str(self.path)])

    def _unmount(self) -> None:
        """Processes that have been killed may still be exiting. A failure must not pass for a missing tool."""
        until(
            lambda: not subprocess.run(["umount", self.path]).returncode, f"{self.path} is unmounted", _RELEASE_S, 0.2
        )

    def _stop_simulator(self) -> None:
        """The kernel releases the file some time after the loop device has been detached.

        A mount namespace that another test has created meanwhile keeps a copy of the mount for as long as it lasts.
        """
        deadline_s = time.monotonic() + _RELEASE_S
        while subprocess.run(["umount", self._raw], capture_output=True).returncode:
            if time.monotonic() > deadline_s:
                run(["umount", "--lazy", str(self._raw)])
                return
            time.sleep(0.05)


def _simulator() -> Path:
    def build(folder: Path) -> None:
        found = programs({"cc": "gcc", "pkg-config": "pkg-config", "fusermount3": "fuse3"})
        if subprocess.run([found["pkg-config"], "--exists", "fuse3"]).returncode:
            apt_install(["libfuse3-dev"])
        flags = run([str(found["pkg-config"]), "--cflags", "--libs", "fuse3"]).split()
        folder.mkdir()
        run([str(found["cc"]), "-O2", "-o", str(folder / "hard_disk"), str(_SOURCE), *flags, "-lm"])

    return tools.installed("hard_disk", _SOURCE.read_bytes(), build) / "hard_disk"
