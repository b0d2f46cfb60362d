"""A bucket's replication rules as values, their stored form, and the decision which destinations want a change.

The rules are stored in the container's system metadata `objstore-replication`, as a long value (core/long_values.py):

    {"role": "", "rules": [{"id": "all", "target": "backup", "bucket": "photos", "prefix": "2030/"}]}

A rule has the fields of ReplicationRule that differ from their defaults. A reader rejects a rule with a field that it
does not know, because the field might narrow what leaves the bucket. The authors are stored beside the rules, as
`"authors": {AUTHOR: [INDEX, …]}`.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields, replace
from enum import Enum, auto
from functools import lru_cache
from typing import NamedTuple

from objstore.core.lifecycle.rules import FilterForm
from objstore.core.long_values import joined, piece_names, split_long_value

REPLICATION = "objstore-replication"
REPLICATION_PIECES_MAX = 8
"""Enough for 1,000 rules with numbered ids. A request between servers may have 128 KiB of headers."""


class Destination(NamedTuple):
    """A bucket of the store that the target with this name leads to."""

    target: str
    bucket: str

    def __str__(self) -> str:
        return f"{self.target}/{self.bucket}"

    @property
    def arn(self) -> str:
        """The ARN in MinIO's form, which is the only one that mc accepts."""
        return f"arn:minio:replication::{self.target}:{self.bucket}"


class ChangeKind(Enum):
    VERSION = auto()
    """An object or a version was written."""
    METADATA = auto()
    """The tags, the ACL or the lock of a version changed in this cluster."""
    MARKER = auto()
    """A delete marker was written."""
    DELETION = auto()
    """A version, a delete marker or an object without versions was deleted permanently."""


class BucketChange(NamedTuple):
    """A change of one key.

    at_s: The time of the version or the marker, or that of the deletion. A resync passes infinity.
    tags: The tags of the version. Markers and deletions have none.
    is_replica: The version, the marker or the deletion came from another store.
    uses_kms: The version is encrypted with SSE-KMS.
    """

    kind: ChangeKind
    key: str
    at_s: float
    tags: Mapping[str, str] = {}
    is_replica: bool = False
    uses_kms: bool = False


@dataclass(frozen=True, slots=True)
class ReplicationRule:
    """One rule. Terraform expects to read back what it wrote, so None means that the client left the element out.

    target, bucket: The destination.
    arn: The destination as the client wrote it, or "" for Destination.arn.
    form: The element in which the client wrote the conditions.
    copies_deletions: MinIO's DeleteReplication.
    copies_replica_changes: ReplicaModifications.
    copies_kms_objects: SseKmsEncryptedObjects. Unlike in Amazon S3, only False excludes such objects.
    since_s: Without copies_existing, the rule ignores versions before this time.
    is_site: The rule belongs to a pair of sites, and copies every change. The S3 API neither shows nor changes it.
    author: The user whose rights limit what the rule copies (proxy/bucket_replication/authors.py). It is "" for a site,
    in
        a cluster without authentication, and in a rule that release 0.4 has stored.
    """

    id: str
    target: str
    bucket: str
    arn: str = ""
    is_enabled: bool = True
    priority: int | None = None
    form: FilterForm = "Filter"
    prefix: str | None = None
    tags: tuple[tuple[str, str], ...] = ()
    copies_markers: bool | None = None
    copies_deletions: bool | None = None
    copies_existing: bool | None = None
    copies_replica_changes: bool | None = None
    copies_kms_objects: bool | None = None
    has_metrics: bool | None = None
    storage_class: str | None = None
    since_s: float = 0.0
    is_site: bool = False
    author: str = ""

    @property
    def destination(self) -> Destination:
        return Destination(self.target, self.bucket)

    @property
    def copies_delete_markers(self) -> bool:
        """Whether the rule copies delete markers, which a rule without a Filter does by default."""
        return self.form == "Prefix" if self.copies_markers is None else self.copies_markers

    @property
    def skips_kms_objects(self) -> bool:
        return self.copies_kms_objects is False

    def matches(self, change: BucketChange) -> bool:
        """Returns whether a change passes the filter, and is recent enough."""
        return (
            change.key.startswith(self.prefix or "")
            and all(change.tags.get(key) == value for key, value in self.tags)
            and (bool(self.copies_existing) or change.at_s >= self.since_s)
        )

    def copies(self, change: BucketChange) -> bool:
        """Returns whether the rule copies this kind of change. As in S3, replicas are not passed on."""
        if self.is_site:
            return True
        if change.uses_kms and self.skips_kms_objects:
            return False
        if change.is_replica:
            return change.kind is ChangeKind.METADATA and bool(self.copies_replica_changes)
        if change.kind is ChangeKind.MARKER:
            return self.copies_delete_markers
        return change.kind is not ChangeKind.DELETION or bool(self.copies_deletions)


class ReplicationRules:
    """The rules of one bucket.

    enabled: The enabled rules, with the highest priority first.
    destinations: Those of all rules. A destination whose rules are disabled keeps its progress and its backlog.
    """

    def __init__(self, rules: Iterable[ReplicationRule], role: str = "") -> None:
        self.rules = tuple(rules)
        self.role = role
        ranked = sorted(self.rules, key=lambda rule: -(rule.priority or 0))
        self.enabled = tuple(rule for rule in ranked if rule.is_enabled)
        self.destinations = tuple(dict.fromkeys(rule.destination for rule in self.rules))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ReplicationRules) and (self.rules, self.role) == (other.rules, other.role)

    def __hash__(self) -> int:
        return hash(self.rules)

    def wanting(self, change: BucketChange) -> dict[Destination, ReplicationRule]:
        """Returns the destinations that want a change. For each, the matching rule of the highest priority decides."""
        deciding: dict[Destination, ReplicationRule] = {}
        for rule in self.enabled:
            if rule.matches(change):
                deciding.setdefault(rule.destination, rule)
        return {destination: rule for destination, rule in deciding.items() if rule.copies(change)}

    def for_key(self, key: str, destination: Destination | None = None) -> list[ReplicationRule]:
        """Returns the enabled rules whose prefix matches a key. Without any, no change of the key is wanted."""
        found = (rule for rule in self.enabled if key.startswith(rule.prefix or ""))
        return [rule for rule in found if destination in (None, rule.destination)]

    def without_sites(self) -> ReplicationRules:
        """Returns the rules that the bucket's users have set."""
        return ReplicationRules([rule for rule in self.rules if not rule.is_site], self.role)

    def replacing(self, former: ReplicationRules | None, now_s: float) -> ReplicationRules:
        """Returns these rules with their since_s, and with the former rules of sites.

        A rule keeps the time of a former one with its destination and its ID or filter. It therefore misses no change
        because it was edited, renamed or disabled for a while.
        """
        old = former.rules if former else ()
        by_id = {(rule.destination, rule.id): rule.since_s for rule in old}
        by_filter = {(rule.destination, rule.prefix or "", rule.tags): rule.since_s for rule in old}

        def since_s(rule: ReplicationRule) -> float:
            same_filter = by_filter.get((rule.destination, rule.prefix or "", rule.tags), now_s)
            return min(by_id.get((rule.destination, rule.id), now_s), same_filter)

        timestamped = [replace(rule, since_s=since_s(rule)) for rule in self.rules]
        return ReplicationRules([*timestamped, *(rule for rule in old if rule.is_site)], self.role)

    def dump(self) -> str:
        rules = [
            {each.name: value for each in fields(rule) if (value := getattr(rule, each.name)) != each.default}
            for rule in self.rules
        ]
        authors: dict[str, list[int]] = {}
        for index, rule in enumerate(rules):
            if "author" in rule:
                authors.setdefault(rule.pop("author"), []).append(index)
        content = {"role": self.role, "rules": rules, **({"authors": authors} if authors else {})}
        return json.dumps(content, ensure_ascii=False, separators=(",", ":"))

    @classmethod
    def load(cls, text: str) -> ReplicationRules:
        """Parses the result of dump(). Raises ValueError."""
        try:
            content = json.loads(text)
            for author, indexes in content.get("authors", {}).items():
                for index in indexes:
                    content["rules"][index]["author"] = author
            rules = [
                ReplicationRule(**{**each, "tags": tuple((key, value) for key, value in each.get("tags", ()))})
                for each in content["rules"]
            ]
            return cls(rules, content["role"])
        except (TypeError, LookupError, AttributeError) as error:
            raise ValueError(f"not a list of replication rules that this release knows: {error}") from None


def stored_replication(sysmeta: Mapping[str, str]) -> ReplicationRules | None:
    """Returns the rules in a container's system metadata, or None. Raises ValueError if they cannot be read."""
    first = sysmeta.get(REPLICATION)
    if not first:
        return None
    return _loaded(tuple([(name, sysmeta.get(name, "")) for name in piece_names(REPLICATION, first)]))


def own_replication(sysmeta: Mapping[str, str]) -> ReplicationRules:
    """Returns the rules that a bucket's users have set. There are none if they cannot be read."""
    try:
        return (stored_replication(sysmeta) or ReplicationRules(())).without_sites()
    except ValueError:
        return ReplicationRules(())


def replication_sysmeta(rules: ReplicationRules, former: Mapping[str, str]) -> dict[str, str]:
    """Returns the items that store the rules in place of the `former` system metadata. Raises BadRequest."""
    left = {name: "" for name in former if name.removeprefix(f"{REPLICATION}-").isdigit()}
    return left | split_long_value(REPLICATION, rules.dump() if rules.rules else "", REPLICATION_PIECES_MAX)


@lru_cache(maxsize=256)
def _loaded(pieces: tuple[tuple[str, str], ...]) -> ReplicationRules:
    return ReplicationRules.load(joined(REPLICATION, dict(pieces)) or "")
