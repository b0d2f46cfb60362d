"""The value of --drives, in which a path may contain ranges such as {1...4}."""

import argparse
from pathlib import Path
from typing import Any

from objstore.core.ellipses import expanded
from objstore.runtime.disk import presence


class DriveList(argparse.Action):
    """Stores the paths of an option that has nargs="+"."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: Any, option: str | None = None
    ) -> None:
        paths: list[Path] = []
        for text in values:
            try:
                # Earlier releases created a folder with the range in its name, and that folder is still their drive.
                paths += map(Path, [text] if presence.is_usable_dir(text) else expanded(text))
            except ValueError as error:
                raise argparse.ArgumentError(self, f"{text!r:.200}: {error}") from None
        setattr(namespace, self.dest, paths)
