"""Runs `objstore` with small batches of a move, and kills it at one step.

    python -m tests.support.interrupted_move STEP MOUNT_POINT,... ARGUMENT...

The ext4 file systems at the mount points lose their power first: nothing more reaches their devices.
"""

import fcntl
import os
import signal
import struct
import sys

from objstore.cli.importing.drives import drive_paths
from objstore.cli.main import main
from objstore.client.copying.s3.upload import S3Upload
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.moving import bucket, placeholders, procedure, proof, removals
from objstore.migrate.importing.s3.bucket import S3BucketSettings
from objstore.migrate.importing.s3.pair import S3BucketPair
from objstore.migrate.importing.takeover_files import TakeoverFiles
from objstore.runtime.disk.fs import Fs

_SHUTDOWN, _WITHOUT_FLUSH = 0x8004587D, 2
STEPS = {
    "before the mark": (TakeoverFiles, "mark_as_moved", lambda *_: True),
    "before the last fence": (procedure, "fence", lambda drive, _: drive.name in ("d", "d4")),
    "before a lock": (S3BucketPair, "_change", lambda *_: True),
    "before a copy's record": (ImportJournal, "update", lambda *_: True),
    "before the read": (proof, "read_back", lambda *_: True),
    "before the proof": (proof, "incomplete_keys", lambda *_: True),
    "before the record of a removal": (ImportJournal, "disown", lambda _, bucket, *__: bucket),
    "before the sync of that record": (ImportJournal, "sync", lambda self: self.fact("", "removing")),
    "between drives": (removals, "remove_key", lambda drive, *_: drive.name in ("d", "d3")),
    "before an xl.meta": (Fs, "unlink", lambda _, path: "/plain/bulk" in path and path.endswith("xl.meta")),
    "before a folder": (Fs, "remove_directory", lambda _, path: "/plain/" in path),
    "before a completion": (S3Upload, "_complete", lambda *_: True),
    "before a loss is marked": (placeholders, "create_markers", lambda *_: True),
    "within a history": (S3BucketPair, "copy", lambda _, version, __: version.key == "a" and version.size_bytes > 99),
    "before the settings": (S3BucketSettings, "finish", lambda *_: True),
    "before the end": (TakeoverFiles, "record", lambda *_: True),
}
"""The function before whose call the process dies, and the condition on its arguments, in the order of a move."""
OTHER_STEPS = {
    "after the first bucket": (
        bucket.MovingBucket,
        "move_keys",
        lambda self: self.name not in ("first", "linked", "locks", "second"),
    ),
    "before the first copy": (S3BucketPair, "copy", lambda *_: True),
    "before a placeholder's row is removed": (placeholders, "_replace_row", lambda *arguments: arguments[-1] is None),
}


def _run(step, points, arguments):
    owner, name, is_due = (STEPS | OTHER_STEPS)[step]
    original, pid = getattr(owner, name), os.getpid()
    files = TakeoverFiles(drive_paths(arguments[1]))

    def interrupted(*positional, **named):
        is_rehearsal = owner in (S3BucketSettings, S3BucketPair, ImportJournal) and not files.is_moved
        if os.getpid() == pid and not is_rehearsal and is_due(*positional):
            for point in filter(None, points.split(",")):
                fcntl.ioctl(os.open(point, os.O_RDONLY), _SHUTDOWN, struct.pack("I", _WITHOUT_FLUSH))
            os.kill(pid, signal.SIGKILL)
        return original(*positional, **named)

    setattr(owner, name, interrupted)
    bucket._BATCH_VERSIONS = 8
    return main(arguments, stdout=sys.stdout, stderr=sys.stderr, environ=os.environ)


if __name__ == "__main__":
    sys.exit(_run(sys.argv[1], sys.argv[2], sys.argv[3:]))
