"""What the replicas of an account or a container prove about it (backend/peers/deletion_proof.py). Pure."""

from enum import Enum
from typing import NamedTuple

from objstore.core.timestamp import ZERO, Timestamp


class Existence(Enum):
    """Only DELETED permits the removal of data. The values are the explanations for a 404."""

    PRESENT = "its replicas have it, so its account may be lost"
    DELETED = "a majority has its deletion"
    ABSENT = "no replica has its database or a record of its deletion"
    UNKNOWN = "its replicas are unavailable, disagree, or have a deletion that may be damaged"


class ContainerProof(NamedTuple):
    """What the replicas of a container show.

    created: The earliest time that a replica has for its creation. Its listing knows nothing of the time before.
    policy_index: Its storage policy, or the one that it had when it was deleted.
    """

    existence: Existence
    created: Timestamp = ZERO
    policy_index: int = 0
