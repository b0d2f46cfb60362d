r"""The names under which S3 multipart uploads are stored. Pure. See doc/formats/objects.md.

A bucket's uploads are stored in a hidden container of its account:

    the hidden container of bucket b               \0uploads\0b
    upload u of key k, in progress                 \0open\0k\0u
    its 7th part                                   \0part\0u\000007
    a nested manifest that starts at part 129      \0part\0u\0m00129-<digest>
    marker: a part was replaced                    \0part\0u\0again
    marker: one of parts 700 to 799 was replaced   \0part\0u\0again007
    marker: the object may be committed now        \0part\0u\0commit
    marker: its parts count for no quota           \0released\0u
    in the expiry queue only: check its parts      \0release\0k\0u
    completed upload with an old id; only deleted  \0done\0k\0u

An upload's id begins with its start time, so the uploads of a key are listed in the order in which they began. Its end
shows its origin. An adopted upload continues an upload of Swift's, whose id its client keeps using.
"""

import hashlib
import re
from collections.abc import Mapping
from enum import Enum

from objstore.core.errors import DomainError
from objstore.core.names import RESERVED
from objstore.core.timestamp import Timestamp

PART_NUMBER_MAX = 10_000
UPLOAD_ID = "x-object-sysmeta-s3api-upload-id"
"""Stored on an object: the id of the upload that created it, and whose parts it needs."""
S3_ETAG = "x-object-sysmeta-s3api-etag"
BUCKET_FLAG = "objstore-uploads"
"""The system metadata that marks a container that has, or had, uploads."""
PARTS = "x-object-sysmeta-objstore-parts"
"""Stored on an object with nested manifests: `<parts>/<parts in each nested manifest>`."""
KEY = "x-object-sysmeta-objstore-key"
"""Stored on a part: the percent-encoded key of its upload."""
COMMITTING = "x-object-transient-sysmeta-objstore-committing"
"""Stored on an upload's record: a request may be committing the object."""
FIRST_COMPLETION = "first"
"""The value of COMMITTING on a record that only one completion has marked. Any other value stands for several."""
CONVERTED = "x-object-transient-sysmeta-objstore-converted"
"""Stored on the record of an upload with an old id: the upgrade has given it the marks that it needs."""
REPLACED = "x-object-transient-sysmeta-objstore-replaced"
"""Stored on an upload's record: `<number>:<ticks>` for each part whose writes up to that time may be overwritten."""
CHECKSUM_PARAMETER = "checksum"
"""A parameter in listing rows. A part has `<algorithm>:<base64>`, and an upload has its kind with `/` for `; `."""
SWIFT_ID_PARAMETER = "swift_id"
"""A parameter in the row of an adopted upload's record: the id that its client has."""
AFTER_IDS = "g"
"""Sorts after every upload id and every part number."""
_HIDDEN = f"{RESERVED}uploads{RESERVED}"
_SWIFTS = "+segments"
PARTS_PREFIX, _MANIFEST = f"{RESERVED}part{RESERVED}", "m"
RELEASED_PREFIX = f"{RESERVED}released{RESERVED}"
_RELEASE_PREFIX = f"{RESERVED}release{RESERVED}"
_OWN_SUFFIX, _ADOPTED_SUFFIX = "00000005", "00000006"
_TIME_DIGITS = 16
_swift_record = re.compile(r"(.+)/([A-Za-z0-9_=-]{48})", re.DOTALL).fullmatch
_is_id = re.compile(r"[0-9a-f]{32}").fullmatch
_replacements = re.compile(r"([0-9]{1,5}):([0-9]{1,20})").findall


class PartReplaced(DomainError):
    """A part that a completion has chosen is replaced, or may be. The argument is its number."""


class NoSuchUpload(DomainError):
    """The upload does not exist or has ended. The argument is its id."""


class UploadState(Enum):
    OPEN = "open"
    DONE = "done"

    @property
    def prefix(self) -> str:
        return f"{RESERVED}{self.value}{RESERVED}"


def hidden_container(bucket: str) -> str:
    return _HIDDEN + bucket


def bucket_of(container: str) -> str | None:
    """Returns the bucket whose uploads a hidden container holds, or None for any other container."""
    return container.removeprefix(_HIDDEN) if container.startswith(_HIDDEN) else None


def is_upload_path(path: str) -> bool:
    """Returns whether a path, as text or as a WSGI string, refers to the hidden container of a bucket's uploads."""
    return f"/{_HIDDEN}" in path


def is_part_path(path: str) -> bool:
    """Returns whether the path of an object is that of a part, or of another name that is stored with the parts."""
    return f"/{PARTS_PREFIX}" in path and is_upload_path(path)


def new_id(at: Timestamp, random: bytes) -> str:
    """Returns the id of a new upload, which contains the first four of the random bytes."""
    return f"{at.ticks:016x}{random[:4].hex()}{_OWN_SUFFIX}"


def is_old_id(text: str) -> bool:
    """Returns whether an id has no suffix. Such an upload began before the upgrade, and may have a DONE record."""
    return is_id(text) and not text.endswith((_OWN_SUFFIX, _ADOPTED_SUFFIX))


def adopted_id(swift_id: str, began: Timestamp) -> str:
    """Returns the id under which an upload of Swift's is stored once it is adopted."""
    digest = hashlib.sha256(swift_id.encode("utf-8", "surrogateescape")).digest()
    return new_id(began, digest).removesuffix(_OWN_SUFFIX) + _ADOPTED_SUFFIX


def is_adopted_id(text: str) -> bool:
    return text.endswith(_ADOPTED_SUFFIX) and is_id(text)


def is_adoption_of(upload: str, swift_id: str) -> bool:
    return is_adopted_id(upload) and upload == adopted_id(swift_id, start_time_of(upload))


def is_upload_manifest(container: str, headers: Mapping[str, str]) -> bool:
    """Returns whether a stored object is a completed upload or a nested manifest. Its row then has the size 0."""
    is_of_upload = is_id(headers.get(UPLOAD_ID, "")) or bucket_of(container) is not None
    return is_of_upload and "x-static-large-object" in headers


def is_id(text: str) -> bool:
    return _is_id(text) is not None


def start_time_of(upload: str) -> Timestamp:
    """Returns the time at which the upload with this id began."""
    return Timestamp(int(upload[:_TIME_DIGITS], 16))


def upload_name(state: UploadState, key: str, upload: str) -> str:
    return f"{state.prefix}{key}{RESERVED}{upload}"


def parse_upload(name: str) -> tuple[UploadState, str, str] | None:
    """Parses the name of an upload into (state, key, id). Returns None for any other name."""
    for state in UploadState:
        if name.startswith(state.prefix):
            key, separator, upload = name[len(state.prefix) :].rpartition(RESERVED)
            return (state, key, upload) if separator and is_id(upload) else None
    return None


def release_name(key: str, upload: str) -> str:
    """Returns the name in a queue entry that has an upload's parts deleted unless they are needed. No object has it."""
    return f"{_RELEASE_PREFIX}{key}{RESERVED}{upload}"


def parse_release(name: str) -> tuple[str, str] | None:
    """Parses a release_name() into (key, id). Returns None for any other name."""
    key, _, upload = name.removeprefix(_RELEASE_PREFIX).rpartition(RESERVED)
    return (key, upload) if name.startswith(_RELEASE_PREFIX) and key and is_id(upload) else None


def parts_prefix(upload: str) -> str:
    return f"{PARTS_PREFIX}{upload}{RESERVED}"


def after_parts(upload: str) -> str:
    """Returns a name that sorts between the parts of this upload and those of the next."""
    return f"{PARTS_PREFIX}{upload}{AFTER_IDS}"


def part_name(upload: str, number: int) -> str:
    return f"{parts_prefix(upload)}{number:05d}"


def manifest_name(upload: str, first: int, digest: str) -> str:
    """Returns the name of a nested manifest.

    first: The position of its first part in the object, from 1.
    digest: Identifies its content, so that completions with different lists never write the same name.
    """
    return f"{parts_prefix(upload)}{_MANIFEST}{first:05d}-{digest}"


def replaced_marker_name(upload: str, hundred: int | None = None) -> str:
    """Returns the name of the empty object which records that a part of the upload may have been replaced.

    hundred: Selects the marker for the parts from 100 * hundred to 100 * hundred + 99.
    """
    return f"{parts_prefix(upload)}again{'' if hundred is None else f'{hundred:03d}'}"


def replaced_in(record: Mapping[str, str]) -> dict[int, int]:
    """Returns the replacements that the headers of a record announce: the ticks of each, by part number."""
    return {int(number): int(ticks) for number, ticks in _replacements(record.get(REPLACED, ""))}


def dump_replaced(replaced: Mapping[int, int]) -> str:
    return ",".join(f"{number}:{ticks}" for number, ticks in sorted(replaced.items()))


def commit_marker_name(upload: str) -> str:
    """Returns the name of the empty object which records that a request may be committing the upload's object."""
    return f"{parts_prefix(upload)}commit"


def swift_upload_container(bucket: str) -> str:
    """Returns the container in which Swift's own S3 API stores a bucket's uploads.

    There, `k/u` is upload u of key k, and `k/u/7` is its 7th part.
    """
    return f"{bucket}{_SWIFTS}"


def is_swift_upload_container(name: str) -> bool:
    return name.endswith(_SWIFTS)


def swift_upload_prefix(key: str, upload: str) -> str:
    return f"{key}/{upload}/"


def place_of_parts(bucket: str, key: str, upload: str) -> tuple[str, str]:
    """Returns the container of an upload's parts, and the prefix of their names. The id may be one of Swift's."""
    if is_id(upload):
        return hidden_container(bucket), parts_prefix(upload)
    return swift_upload_container(bucket), swift_upload_prefix(key, upload)


def parse_swift_upload(name: str) -> tuple[str, str] | None:
    """Parses the name of a record in a swift_upload_container() into (key, id). Returns None for any other name."""
    found = _swift_record(name)
    return None if found is None else (found[1], found[2])


def upload_of_part(name: str) -> str | None:
    """Returns the upload id in the name of a part or a nested manifest, or None for any other name."""
    return name[len(PARTS_PREFIX) :].partition(RESERVED)[0] if name.startswith(PARTS_PREFIX) else None
