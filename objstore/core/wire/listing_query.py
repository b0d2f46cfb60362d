"""The query of a listing that the proxy requests from a container server. Selection.allow_reserved is a header."""

from collections.abc import Mapping

from objstore.core.http.headers import is_true
from objstore.core.imported_ids import ID_PARAMETER
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES, Selection


def query_of(selection: Selection) -> dict[str, str]:
    texts = {
        "limit": str(selection.limit),
        "marker": selection.marker,
        "end_marker": selection.end_marker,
        "prefix": selection.prefix,
        "delimiter": selection.delimiter,
        "reverse": "true" if selection.reverse else "",
        WRITE_TIMES: "true" if selection.has_write_times else "",
        OF_VERSIONS: "true" if selection.is_of_versions else "",
        ID_PARAMETER: selection.imported_id,
    }
    query = {name: text for name, text in texts.items() if text}
    return query if selection.path is None else query | {"path": selection.path}


def selection_in(query: Mapping[str, str], limit: int) -> Selection:
    """Parses a query that is known to be valid."""
    return Selection(
        limit,
        marker=query.get("marker", ""),
        end_marker=query.get("end_marker", ""),
        prefix=query.get("prefix", ""),
        delimiter=query.get("delimiter", ""),
        path=query.get("path"),
        reverse=is_true(query.get("reverse")),
        has_write_times=is_true(query.get(WRITE_TIMES)),
        is_of_versions=is_true(query.get(OF_VERSIONS)),
        imported_id=query.get(ID_PARAMETER, ""),
    )
