"""The rules of core/entries.py as SQL expressions over a row of the `object` table.

Triggers evaluate them for every row, and a call into Python would have to wait for the GIL. SQLite's text functions
stop at NUL, so names are taken apart as blobs. Concatenation and comparison use the whole text.

`row` is the name of a table, an alias, `new` or `old`. A rank is twice the ticks of an entry's position, plus 1 if the
entry has an id, so that the id wins a tie.
"""

from objstore.core.entries import HIDDEN_PARAMETER
from objstore.core.timestamp import MAX_TICKS, TICKS_PER_SECOND
from objstore.core.version_names import AFTER_IDS, DELETED_PARAMETER, DELETED_TYPE

_ID_LENGTH = 16
_ID_PATTERN = f"{'[0-9]' * 10}.{'[0-9]' * 5}"


def has_nul(row: str) -> str:
    return f"instr({_bytes(row)}, x'00')"


def has_id(row: str) -> str:
    """Tests for a version or a delete marker, as entry_id() does."""
    is_split = f"{has_nul(row)} = max(length({_bytes(row)}) - {_ID_LENGTH}, 2)"
    return f"({is_split} AND length({_bytes(row)}) > {_ID_LENGTH + 1} AND {_inverted_id(row)} GLOB '{_ID_PATTERN}')"


def key_before_id(row: str) -> str:
    return f"CAST(substr({_bytes(row)}, 1, length({_bytes(row)}) - {_ID_LENGTH + 1}) AS TEXT)"


def key_of(row: str) -> str:
    return f"CASE WHEN {has_id(row)} THEN {key_before_id(row)} ELSE {row}.name END"


def is_entry_of(row: str, key: str, before: str) -> str:
    """Selects the versions and delete markers of a key as a range of the index, which may end `before` a name."""
    end = before or f"{key} || char(0) || '{AFTER_IDS}'"
    return f"{row}.name > {key} || char(0) AND {row}.name < {end} AND {has_id(row)}"


def id_rank(row: str) -> str:
    return f"({2 * MAX_TICKS + 1} - 2 * CAST(replace({_inverted_id(row)}, '.', '') AS INTEGER))"


def null_rank(row: str) -> str:
    return f"(2 * {null_ticks(row)})"


def rank_of(row: str) -> str:
    return f"CASE WHEN {has_id(row)} THEN {id_rank(row)} ELSE {null_rank(row)} END"


def null_ticks(row: str) -> str:
    """Computes null_position(). Only a timestamp with an offset needs the function of storage/db/listing_row.py."""
    is_plain = f"substr({row}.created_at, 11, 1) = '.' AND substr({row}.created_at, 17, 1) != '_'"
    ticks = f"CAST(replace(substr({row}.created_at, 1, {_ID_LENGTH}), '.', '') AS INTEGER)"
    return f"CASE WHEN {is_plain} THEN {ticks} ELSE null_ticks({row}.created_at) END"


def is_unshown(row: str) -> str:
    """Returns 0 or 1, which is the opposite of is_shown()."""
    text = f"{row}.content_type"
    is_marker = f"instr(replace({text}, ' ', ''), '{DELETED_TYPE}{DELETED_PARAMETER}') = 1"
    is_hidden = f"instr({text}, '{HIDDEN_PARAMETER}') > 0"
    return f"CASE WHEN instr({text}, 'swift_versions_') THEN {is_marker} OR {is_hidden} ELSE 0 END"


def id_text(ticks: str) -> str:
    return f"printf('%010d.%05d', {ticks} / {TICKS_PER_SECOND}, {ticks} % {TICKS_PER_SECOND})"


def iso_time(ticks: str) -> str:
    seconds = f"strftime('%Y-%m-%dT%H:%M:%S', {ticks} / {TICKS_PER_SECOND}, 'unixepoch')"
    return f"{seconds} || printf('.%05d0', {ticks} % {TICKS_PER_SECOND})"


def _bytes(row: str) -> str:
    return f"CAST({row}.name AS BLOB)"


def _inverted_id(row: str) -> str:
    return f"CAST(substr({_bytes(row)}, -{_ID_LENGTH}) AS TEXT)"
