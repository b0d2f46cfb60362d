"""objstore doctor --report: writes the file for a bug report (admin/bug_report/)."""

import os
import time
from pathlib import Path

from objstore.cli.terminal import FAILED, CommandError

STANDARD_OUTPUT = Path("-")


def write_report(text: str, path: Path | None) -> Path:
    """Creates a file that only its owner can read, by default in the current directory. Raises CommandError."""
    path = (path or Path(time.strftime("objstore-report-%Y%m%d-%H%M%S.txt"))).expanduser().absolute()
    try:
        with open(path, "x", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
            file.write(text)
    except OSError as error:
        raise CommandError(
            f"{path}: cannot be created ({error.strerror}); name another file with --output, or - for standard output",
            code=FAILED,
        ) from None
    return path
