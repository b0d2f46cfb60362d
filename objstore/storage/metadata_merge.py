"""The pure rules that merge the metadata of an object's POST (.meta) with that of its PUT (.data).

A POST replaces all user metadata. It cannot change sysmeta or the headers that describe the body. See
doc/formats/objects.md.

X-Object-Manifest is a special case, because it determines what a GET returns. A POST without this header leaves it
unchanged, and a POST with it sets a value that applies until the body is replaced. MANIFEST_AT records the time of that
POST, and later POSTs carry both headers forward (object/handlers/post.py).

A POST of the S3 API repeats the metadata of the body that its READ_AT names. It has no effect on a later body, which
can arrive after it and still have an earlier timestamp.

A server adds its own S3 attributes, such as the ACL, to a POST that does not set them. If it had missed a PUT, these
belong to the replaced body. CARRIED therefore names them and their body, and a later body keeps its own instead.
"""

from collections.abc import Mapping

from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_change import READ_AT, is_replaced_since_read

_STAYS = frozenset({"content-length", "etag", "deleted", "x-static-large-object"})
_SYSMETA = "x-object-sysmeta-"
_CONTENT_TYPE = "content-type"
MANIFEST = "x-object-manifest"
MANIFEST_AT = "x-object-transient-sysmeta-objstore-manifest-at"
S3_ATTRIBUTES = "x-object-transient-sysmeta-s3-"
CARRIED = "x-object-transient-sysmeta-objstore-carried"
_TIMESTAMP = "x-timestamp"
_LEFT_OUT = frozenset({_TIMESTAMP, "content-type-timestamp", MANIFEST_AT, READ_AT, CARRIED})
_MERGED_SEPARATELY = _LEFT_OUT | {MANIFEST}


def stays_with_data(name: str) -> bool:
    """Returns whether a header belongs to the body and therefore survives every POST."""
    return name in _STAYS or name.startswith(_SYSMETA)


def merged(
    data: Mapping[str, str], meta: Mapping[str, str], content_type: str | None, data_at: Timestamp
) -> dict[str, str]:
    """Returns the effective headers, without timestamps.

    content_type: The type from the newest POST that set one, or None if the type of the PUT is newer.
    """
    if is_replaced_since_read(meta.get, data_at, data):
        meta = data
    elif CARRIED in meta:
        meta = _with_attributes_of(data, meta, data_at)
    result = {
        name: value for name, value in meta.items() if name not in _MERGED_SEPARATELY and not stays_with_data(name)
    }
    result.update((name, value) for name, value in data.items() if stays_with_data(name))
    result.update(_manifest(data, meta, data_at))
    effective = content_type if content_type is not None else data.get(_CONTENT_TYPE)
    if effective is None:
        result.pop(_CONTENT_TYPE, None)
    else:
        result[_CONTENT_TYPE] = effective
    return result


def carried_attributes(stored: Mapping[str, str], sent: Mapping[str, str], data_at: Timestamp) -> dict[str, str]:
    """Returns the S3 attributes of a stored object that a POST does not set, and the CARRIED that describes them."""
    kept = {name: value for name, value in stored.items() if name.startswith(S3_ATTRIBUTES) and name not in sent}
    return kept | {CARRIED: " ".join([data_at.normal, *(name.removeprefix(S3_ATTRIBUTES) for name in kept)])}


def _with_attributes_of(data: Mapping[str, str], meta: Mapping[str, str], data_at: Timestamp) -> Mapping[str, str]:
    """Replaces the attributes that a POST has carried over from an earlier body than this one."""
    carried_from, *names = meta[CARRIED].split(" ")
    if data_at.normal <= carried_from:
        return meta
    outdated = {S3_ATTRIBUTES + name for name in names}
    own = {name: value for name, value in data.items() if name.startswith(S3_ATTRIBUTES)}
    return own | {name: value for name, value in meta.items() if name not in outdated}


def _manifest(data: Mapping[str, str], meta: Mapping[str, str], data_at: Timestamp) -> dict[str, str]:
    """Returns the effective X-Object-Manifest, if any, together with MANIFEST_AT if a POST determines it."""
    # Other implementations write no MANIFEST_AT. If their POST has a manifest header, that POST set it.
    named_at = meta.get(MANIFEST_AT) or (meta.get(_TIMESTAMP) if MANIFEST in meta else None)
    if named_at is None or Timestamp.parse(named_at) <= data_at:
        return {MANIFEST: data[MANIFEST]} if data.get(MANIFEST) else {}
    return {MANIFEST_AT: named_at} | ({MANIFEST: meta[MANIFEST]} if meta.get(MANIFEST) else {})


def without_timestamps(data: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in data.items() if name not in _LEFT_OUT}


def posted_type(
    meta: Mapping[str, str], meta_type_at: Timestamp | None, data_at: Timestamp
) -> tuple[str, Timestamp] | None:
    """Returns the effective content type of a POST and its timestamp, or None if the type of the PUT applies."""
    if meta_type_at is None or meta_type_at <= data_at:
        return None
    value = meta.get(_CONTENT_TYPE)
    return None if value is None else (value, meta_type_at)
