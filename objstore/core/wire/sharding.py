"""SHARD, with which the container-sharder changes a container's shards. See doc/formats/databases.md.

    SHARD /device/partition/account/container     a JSON list of an operation and its arguments

    publish  generation, ranges         204; 409 if the ranges contradict those of Swift's sharder
    create   range, policy index, root  204
    survey   step                       200 with a NameSurvey
    copy     destinations, drive ID     200 with a CopyStatus; without the server's own drive ID, no copy is started
             [, seal]                   with a seal, the copy is one of its own, even if another has ended
    confirm                             200 with a CopyReceipt

All but create get 404 if there is no database. A generation is a timestamp in normal form.
seals.py has further operations.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

SHARD = "SHARD"
POINTS_MAX = 100_000
NEWEST_MAX = 32
IDLE, RUNNING, DONE, FAILED, RETIRED = "idle", "running", "done", "failed", "retired"


class NameSurvey(NamedTuple):
    """The names in one replica. It is read in steps, so concurrent writes make it approximate.

    points: Every step-th live name in order, up to POINTS_MAX. The greatest name is never one of them.
    newest: The live names that were written last, the latest first. They show at which end the database grows.
    """

    name_count: int
    tombstone_count: int
    points: Sequence[str]
    newest: Sequence[str]


class CopyStatus(NamedTuple):
    """The state of one copy on one replica of its source.

    counts: The objects and bytes of each destination that has been delivered.
    problem: The reason if it has FAILED.
    attempts: The attempts that have begun since the last delivery.
    """

    state: str
    counts: Mapping[str, Sequence[int]] = {}
    problem: str = ""
    attempts: int = 0


class CopyReceipt(NamedTuple):
    """A destination's replica after a copy."""

    object_count: int
    bytes_used: int


def encode(*values: Any) -> bytes:
    """Encodes a request from its operation and arguments, or a response from its fields."""
    return json.dumps(values).encode()
