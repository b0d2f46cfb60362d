"""Removes MinIO's files of a batch of keys, so that a crash at any point neither loses nor changes a copy."""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.moving.key_files import remove_key
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.whole_sync import sync_file_systems

_FACT = "removing"


@dataclass(frozen=True, slots=True)
class Removals:
    """All methods raise OSError or sqlite3.Error.

    drives: MinIO's drives.
    synced: These and the drives of the cluster.
    """

    journal: ImportJournal
    drives: Sequence[Path]
    synced: Sequence[Path]
    fs: Fs = field(default_factory=Fs)
    sync: Callable[[Sequence[Path]], None] = sync_file_systems

    def remove(self, bucket: str, keys: Mapping[str, Sequence[str]]) -> dict[str, OSError]:
        """Returns the error of each key whose files cannot all be removed.

        keys: The data directories of each key, whose copies the caller has proven.
        """
        # 1. This makes every copy durable, also those beyond a write's quorum, and so is the previous removal.
        self.sync(self.synced)
        # 2. Without its records, the import can never change or delete a copy, whatever the drives show of its key.
        text = json.dumps([bucket, keys])
        self.journal.disown(bucket, keys, (_FACT, f"{_digest(text)} {text}"))
        # 3. A resumed move repeats this step before it reads any key.
        return self._unlink(bucket, keys)

    def finish(self) -> None:
        """Completes the last removal, and makes it durable. A damaged record removes nothing."""
        digest, _, text = self.journal.fact("", _FACT).partition(" ")
        if digest == _digest(text):
            self.journal.sync()  # The last start may have been killed before its own sync.
            self._unlink(*json.loads(text))
        self.sync(self.synced)
        self.journal.disown("", (), (_FACT, ""))

    def _unlink(self, bucket: str, keys: Mapping[str, Sequence[str]]) -> dict[str, OSError]:
        errors = {}
        for key, directories in keys.items():
            for drive in self.drives:
                try:
                    remove_key(drive, bucket, key, directories, self.fs)
                except OSError as error:
                    errors[key] = error
        return errors


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
