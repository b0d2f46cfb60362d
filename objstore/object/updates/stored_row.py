"""The container row that describes what a drive has stored, for a caller that no longer has the write's request."""

from collections.abc import Mapping

from objstore.core import uploads
from objstore.core.entries import listed_type
from objstore.core.info import ADMITTED
from objstore.core.names import BackendPath
from objstore.core.wire.container_update import ContainerUpdate, listing_values
from objstore.core.wire.header_values import Header
from objstore.storage.engine import CONTENT_TYPE, Absent, StoredObject


def stored_values(
    container: str, size: int, headers: Mapping[str, str], sent: Header = lambda name: None
) -> tuple[int, str, str]:
    """Works like listing_values(). The manifest of an upload has the size 0, which only its completion has sent."""
    size, content_type, etag = listing_values(size, headers, sent)
    return 0 if uploads.is_upload_manifest(container, headers) else size, content_type, etag


def row_of(
    path: BackendPath, policy_index: int, stored: StoredObject | Absent, sent: Header = lambda name: None
) -> ContainerUpdate:
    """Returns the row of an object or a tombstone. `sent` returns the headers of the object's PUT, if known."""
    if isinstance(stored, Absent):
        assert stored.timestamp is not None, "there is a tombstone"
        return ContainerUpdate("DELETE", *path.of_object, policy_index, stored.timestamp)
    size, content_type, etag = stored_values(path.of_object[1], stored.size, stored.headers, sent)
    row = ContainerUpdate("PUT", *path.of_object, policy_index, stored.data_timestamp, size, content_type, etag)
    if stored.content_type_timestamp > stored.data_timestamp:
        row = row._replace(content_type=listed_type(stored.headers.get(CONTENT_TYPE, ""), stored.headers))
    if stored.timestamp > stored.data_timestamp:
        row = row._replace(content_type_timestamp=stored.content_type_timestamp, meta_timestamp=stored.timestamp)
    return row._replace(admitted=stored.headers.get(ADMITTED, ""))
