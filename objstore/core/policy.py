"""Storage policies, which select an object ring and a kind of redundancy: replicas or erasure coding.

Servers store and exchange a policy's index, and only clients see its names. Names are case-insensitive, and index 0
always exists. See doc/formats/names.md.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache

LEGACY_INDEX = 0
LEGACY_NAME = "Policy-0"
POLICY_NAME = re.compile(r"[A-Za-z0-9-]+")
STANDARD_CLASS = "STANDARD"
"""The storage class of objects that are in their bucket's own policy."""
ARCHIVE_CLASSES = ("GLACIER", "DEEP_ARCHIVE")
"""Clients do not download objects of these classes unless the response reports them as restored."""
S3_CLASSES = (
    STANDARD_CLASS, "REDUCED_REDUNDANCY", "STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR",
    *ARCHIVE_CLASSES,
)  # fmt: skip
"""The classes of S3's general purpose buckets, in the order in which transitions may follow each other."""
CLASS_NAME = re.compile(rf"(?!{STANDARD_CLASS}\Z)[A-Z][A-Z0-9_-]{{0,63}}")
"""The storage classes that can be mapped to a policy."""
PACKED_ENGINE, MEMORY_ENGINE = "packed", "memory"
"""The names of the storage engines (storage/engines.py). Only tests use the memory engine."""
PACKED_BYTES_MAX = 1 << 20
"""The largest share of an object that a drive packs: a replica, or the data of its fragments."""
REPLICATION, ERASURE_CODING = "replication", "erasure_coding"
"""The values of policy_type."""
NEW_EC_TYPE = "isa_l_rs_cauchy"
"""The code of new policies. Unlike isa_l_rs_vand, it can decode from every set of k fragments."""
EC_TYPES = (
    NEW_EC_TYPE,
    "isa_l_rs_vand",
    "isa_l_rs_vand_inv",
    "liberasurecode_rs_vand",
    "jerasure_rs_vand",
    "jerasure_rs_cauchy",
)
"""The Reed-Solomon codes of liberasurecode. The quorum rule relies on any k fragments being enough to decode."""
SEGMENT_SIZE = 1024 * 1024
FRAGMENTS_MAX = 32
"""The limit of liberasurecode for k + m."""
_VANDERMONDE_PARITY_MAX = 4


@dataclass(frozen=True, slots=True)
class ErasureScheme:
    """How a policy encodes objects: each segment becomes k data and m parity fragments, and any k restore it.

    segment_size: The bytes of an object that are encoded together.
    Raises ValueError if the code could not restore a segment from every set of k fragments.
    """

    data_fragments: int
    parity_fragments: int
    ec_type: str = NEW_EC_TYPE
    segment_size: int = SEGMENT_SIZE

    def __post_init__(self) -> None:
        if min(self.data_fragments, self.parity_fragments) < 1:
            raise ValueError(f"the scheme {self} needs at least one data fragment and one parity fragment")
        if self.fragment_count > FRAGMENTS_MAX:
            raise ValueError(f"the scheme {self} has {self.fragment_count} fragments; the limit is {FRAGMENTS_MAX}")
        if self.ec_type == "isa_l_rs_vand" and self.parity_fragments > _VANDERMONDE_PARITY_MAX:
            raise ValueError(
                f"isa_l_rs_vand cannot decode every set of fragments of {self}; use {NEW_EC_TYPE} for more than "
                f"{_VANDERMONDE_PARITY_MAX} parity fragments"
            )

    @property
    def fragment_count(self) -> int:
        """k + m, which is also the replica count of the policy's ring."""
        return self.data_fragments + self.parity_fragments

    def __str__(self) -> str:
        return f"{self.data_fragments}+{self.parity_fragments}"


@dataclass(frozen=True, slots=True)
class Policy:
    """One [storage-policy:N] section."""

    index: int
    name: str
    aliases: tuple[str, ...] = ()
    is_default: bool = False
    is_deprecated: bool = False
    policy_type: str = REPLICATION
    engine: str = PACKED_ENGINE
    erasure: ErasureScheme | None = None
    """The scheme if policy_type is erasure_coding, and None otherwise."""
    storage_classes: tuple[str, ...] = ()
    """The storage classes whose new objects this policy stores (core/stubs.py)."""

    @property
    def names(self) -> tuple[str, ...]:
        return (self.name, *self.aliases)

    def directory(self, base: str) -> str:
        """Returns the name of this policy's directory: "objects" gives objects, objects-1, and so on."""
        return policy_directory(base, self.index)

    @property
    def ring_name(self) -> str:
        return policy_directory("object", self.index)


class Policies:
    """The immutable set of a cluster's policies."""

    def __init__(self, policies: Iterable[Policy]) -> None:
        """Raises ValueError if two policies share a name or a class, index 0 is missing, or there is no one default."""
        self._by_index = {policy.index: policy for policy in policies}
        self._by_name = {name.lower(): policy for policy in self for name in policy.names}
        if LEGACY_INDEX not in self._by_index:
            raise ValueError("no [storage-policy:0]: index 0 must be defined")
        if len(self._by_name) != sum(len(set(map(str.lower, policy.names))) for policy in self):
            raise ValueError("two storage policies share a name or an alias")
        self.by_class = {name: policy for policy in self for name in policy.storage_classes}
        """The policy of each storage class that has one."""
        if len(self.by_class) != sum(len(set(policy.storage_classes)) for policy in self):
            raise ValueError("two storage policies have the same storage class")
        defaults = [policy for policy in self if policy.is_default]
        if len(self._by_index) == 1 and not defaults:
            defaults = list(self)
        if len(defaults) != 1:
            raise ValueError(f"{len(defaults)} storage policies have default = yes: expected one")
        self.default = defaults[0]
        self.has_erasure_coding = any(policy.erasure is not None for policy in self)
        if self.default.is_deprecated:
            raise ValueError(f"storage policy {self.default.name} is both default and deprecated")

    @classmethod
    def single(cls) -> Policies:
        """Returns the policies of a cluster without [storage-policy:N] sections."""
        return cls([Policy(LEGACY_INDEX, LEGACY_NAME, is_default=True)])

    def __iter__(self) -> Iterator[Policy]:
        return iter(sorted(self._by_index.values(), key=lambda policy: policy.index))

    def __len__(self) -> int:
        return len(self._by_index)

    def by_index(self, index: int | str) -> Policy | None:
        """Returns the policy with an index, given as a number or as header text, or None if there is none."""
        try:
            return self._by_index.get(int(index))
        except ValueError:
            return None

    def by_name(self, name: str) -> Policy | None:
        return self._by_name.get(name.lower())


@lru_cache(maxsize=1024)
def policy_directory(base: str, index: int) -> str:
    return base if index == LEGACY_INDEX else f"{base}-{index}"
