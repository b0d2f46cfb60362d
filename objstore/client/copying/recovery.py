"""Finds the versions that recorded writes have stored, even if their responses were lost. See decision 61.

Replication (ordered.py) and the import (migrate/importing/plan.py) change or remove only these. The module is pure.
"""

from collections.abc import Iterable, Sequence
from typing import Protocol

from objstore.client.copying.records import ANNOUNCED
from objstore.client.copying.version import ListedObject
from objstore.core.version_names import NULL


class RecordedWrite(Protocol):
    """The fields have the meanings of those of CopyRecord."""

    @property
    def id(self) -> str: ...

    @property
    def etag(self) -> str: ...

    @property
    def twins(self) -> Sequence[str]: ...


def owners_of[W: RecordedWrite](versions: Iterable[ListedObject], writes: Sequence[W]) -> dict[ListedObject, W]:
    """Returns the write that has stored each of a key's versions, and omits the versions of other writers.

    versions: A write without a response gets the first one that has its ETag, no other owner, and is not its twin.
    writes: They are in the order in which they were sent. A later write takes precedence.
    """
    acknowledged = {write.id: write for write in writes}
    announced = [write for write in reversed(writes) if write.id == ANNOUNCED]
    owners = {}
    for version in versions:
        write = acknowledged.get(version.id)
        # The id `null` may have passed to another object.
        if write is not None and (version.id != NULL or write.etag == version.etag):
            owners[version] = write
        elif lost := [each for each in announced if each.etag == version.etag and version.id not in each.twins]:
            owners[version] = lost[0]
            announced.remove(lost[0])
    return owners
