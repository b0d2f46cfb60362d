r"""How the bounds of shards and the markers of listings apply to the entries of a key (core/entries.py). Pure.

The bounds of a bucket's shards are keys, and may have been chosen before it had versions. A shard that ends at `key`
also has the rows `key\0…`. In the system's containers, a bound is compared with the whole name.

Databases are named as account/container, and may be roots or shards.
"""

from objstore.core.entries import key_of, may_have_entries
from objstore.core.names import RESERVED, SHARDS_PREFIX
from objstore.core.version_names import AFTER_IDS


def is_of_bucket(database: str) -> bool:
    """Returns whether a database may have entries. The name of a shard begins with that of its root."""
    account, _, container = database.partition("/")
    return may_have_entries(account.removeprefix(SHARDS_PREFIX), container)


def routing_name(database: str, name: str) -> str:
    """Returns the name that selects the shard of a row."""
    return key_of(name) if RESERVED in name and is_of_bucket(database) else name


def after_entries(bound: str) -> str:
    """Returns a bound that no entry of its own key follows, and that precedes the next key. "" stays unbounded."""
    key = bound.partition(RESERVED)[0]
    return max(bound, f"{key}{RESERVED}{AFTER_IDS}") if key else bound


def stored_bounds(database: str, lower: str, upper: str) -> tuple[str, str]:
    """Converts the bounds of a shard, so that lower < name <= upper holds for the stored names of its rows."""
    return (after_entries(lower), after_entries(upper)) if is_of_bucket(database) else (lower, upper)
