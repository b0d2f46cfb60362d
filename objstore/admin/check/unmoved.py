"""Recognizes the placeholders of versions that a takeover has left in MinIO's files. Pure.

They are found, and can be given up, like lost writes. See doc/formats/takeover.md.
"""

from objstore.core import row_etag
from objstore.core.wire.check import ListedRow, RowContents

PLACEHOLDER_ETAG = "592efd78df89afdc0b315a4a5b088173"
"""The ETag in the row of a placeholder."""


def is_placeholder(row: ListedRow | None) -> bool:
    if row is None or not row.contents:
        return False
    return row_etag.split(RowContents(*row.contents).etag)[0] == PLACEHOLDER_ETAG
