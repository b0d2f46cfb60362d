"""Directed damage, for faults that random seeds rarely meet. `python -m tests.damage --case NAME` runs one."""

from enum import Enum, auto
from typing import NamedTuple

from tests.damage.damage import Harm


class EarlyReads(Enum):
    """When clients read everything besides at the end. A read may repair the damage before a daemon meets it."""

    NONE = auto()
    AT_ONCE = auto()
    AFTER_AUDITS = auto()
    """The auditors have quarantined what they found, and nothing has been repaired yet."""


class Case(NamedTuple):
    """The arguments of Candidates.find(), and the details of the damage.

    database: The path of the database to damage, or its beginning.
    drives: The number of drives to damage.
    creates_again: Clients send CreateBucket for their buckets after the damage.
    """

    layout: str
    kind: str
    structure: str
    subject: str = ""
    database: str = ""
    harm: Harm = Harm.BIT
    position: float = 0.0
    bit: int = 0
    block_bytes: int = 512
    drives: int = 1
    creates_again: bool = False
    early_reads: EarlyReads = EarlyReads.NONE


def _lost(bucket: str, **more: bool) -> Case:
    return Case("single", "container database", "header", database=f"AUTH_admin/{bucket}", harm=Harm.ZEROS, **more)


def _guarded(structure: str, subject: str, position: float = 0.0, bit: int = 0) -> Case:
    return Case("replicas", "container database", structure, subject, "AUTH_admin/guarded", position=position, bit=bit)


def _unreadable_fragments(block_bytes: int) -> Case:
    """The page also has the fragments and commits of other objects."""
    held = "/locked/locked-held"
    return Case("2+2", "volume", "POST metadata", held, harm=Harm.READ_ERROR, drives=3, block_bytes=block_bytes)


CASES = {
    "account-deleted": Case("replicas", "account database", "stat row", "^delete_timestamp", "AUTH_admin", bit=1),
    "older-version": Case("single", "volume", "object body", "/native/native-history"),
    "older-fragments": Case(
        "2+2",
        "volume",
        "object body",
        "/native/native-history",
        position=0.99,
        drives=2,
        early_reads=EarlyReads.AFTER_AUDITS,
    ),
    "lost-bucket": _lost("plain"),
    "lost-snapshots": _lost("native"),
    "recreated-bucket": _lost("locked", creates_again=True),
    "recreated-parts": _lost("native", creates_again=True),
    "damaged-manifest": Case("single", "volume", "object body", "/plain/plain-joined "),
    "spreading-quota": Case(
        "replicas", "container database", "setting value", "Quota-Bytes", "AUTH_admin/guarded", bit=3
    ),
    "renamed-quota": _guarded("setting name", "Quota-Bytes", position=0.99, bit=1),
    "postdated-quota": _guarded("setting timestamp", "Quota-Bytes", position=0.3, bit=2),
    "invalid-time": _guarded("stat row", "^put_timestamp", position=0.3, bit=6),
    "wrong-etag": _guarded("table object", "guarded-public etag"),
    "truncated-log": Case("single", "volume", "object header", "/plain/plain-replaced", harm=Harm.TRUNCATION),
    "bad-row": Case("single", "container database", "table object", "plain-small name", "AUTH_admin/plain"),
    "lost-root": _lost("sharded"),
    "lost-replicas": _lost("native")._replace(layout="replicas", drives=3),
    "lost-shard": Case("single", "container database", "header", database=".shards_AUTH_admin/", harm=Harm.ZEROS),
    "lost-account": Case("single", "account database", "header", database="AUTH_admin", harm=Harm.ZEROS),
    "iam-register": Case("single", "volume", "register body", r"^/\.iam/.directories"),
    "vanished-object": Case("single", "object file", "whole file", harm=Harm.MISSING),
    "vanished-post": Case("single", "metadata file", "whole file", harm=Harm.MISSING),
    "vanished-posts": Case("2+2", "metadata file", "whole file", harm=Harm.MISSING, drives=4),
    "unreadable-index": Case("replicas", "log index", "header", harm=Harm.READ_ERROR),
    "unreadable-power": Case("replicas", "layout state", "content", harm=Harm.READ_ERROR),
    "unreadable-sector": _unreadable_fragments(512),
    "unreadable-page": _unreadable_fragments(4096),
    "damaged-label": Case("replicas", "drive label", "content"),
    "pending-row": Case("single", "row journal", "rows", "native-recent", harm=Harm.ZEROS),
    "truncated-journal": Case("single", "row journal", "rows", "native-recent", harm=Harm.TRUNCATION),
    "vanished-journal": Case("replicas", "row journal", "whole file", harm=Harm.MISSING),
}
