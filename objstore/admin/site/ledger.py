"""The record of everything that follows to the other site, and the merge of two such records. This module is pure.

An item, such as a bucket, has fields. Each field has a stamp, and keeps it after its removal. The merge takes the
later stamp of each field, so it is commutative and idempotent, and an item that one site lacks removes nothing.
"""

import json
import zlib
from collections.abc import Mapping
from typing import Any, NamedTuple

SHARD_COUNT = 16
FieldValues = dict[str, Any]
"""The JSON values of an item's fields, of which none is None."""


class StampedField(NamedTuple):
    """The latest change of a field.

    generation: Grows when the field is added or removed, so a removal wins over a concurrent change.
    epoch: Of two concurrent changes, that of the site which became active later wins.
    serial: Grows with every change.
    value: None after a removal.
    """

    generation: int = 0
    epoch: int = 0
    serial: int = 0
    value: Any = None


LedgerItem = dict[str, StampedField]
LedgerShard = dict[str, LedgerItem]


def values_of(item: LedgerItem) -> FieldValues:
    return {name: each.value for name, each in item.items() if each.value is not None}


def observed(item: LedgerItem, values: FieldValues, epoch: int) -> LedgerItem:
    """Returns the item with a new stamp for each field whose value at this site has changed."""
    result = dict(item)
    for name in item.keys() | values.keys():
        old, value = item.get(name, StampedField()), values.get(name)
        if value != old.value:
            generation = old.generation + ((value is None) != (old.value is None))
            result[name] = StampedField(generation, max(epoch, old.epoch), old.serial + 1, value)
    return result


def merged(ours: LedgerItem, theirs: LedgerItem) -> LedgerItem:
    return ours | {
        name: each if each == (own := ours.get(name, each)) else max(each, own, key=_order)
        for name, each in theirs.items()
    }


def shard_of(item_name: str) -> int:
    return zlib.crc32(item_name.encode()) % SHARD_COUNT


def parse_shard(content: Mapping[str, Mapping[str, list[Any]]]) -> LedgerShard:
    return {name: {key: StampedField(*each) for key, each in item.items()} for name, item in content.items()}


def _order(field: StampedField) -> tuple[int, int, int, str]:
    return field.generation, field.epoch, field.serial, json.dumps(field.value, sort_keys=True)
