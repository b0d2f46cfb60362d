"""The keys that the upgrade could not convert."""

from typing import NamedTuple


class KeptKey(NamedTuple):
    """A key that keeps its old form until the upgrade is repeated. `reason` is one line for the operator."""

    account: str
    bucket: str
    key: str
    reason: str
