"""The options of a check."""

from dataclasses import dataclass

from objstore.core.account_names import short_account


@dataclass(frozen=True, slots=True)
class CheckOptions:
    """What to check, and how long to allow for work in progress.

    bucket: Limits the check to NAME in any account, or to ACCOUNT/NAME.
    read_share: The share of the objects whose bytes are read, from 0 to 1.
    repairs: Whether to repair what can be repaired.
    settle_s: The time between two examinations of a suspect. A write reaches its last replica within it.
    grace_s: The age below which unused data counts as work in progress, and a daemon's report as still on its way.
    removal_age_s: The age below which unused data is never removed. An upload may take that long.
    removes: Whether a repair may remove unused data.
    corrupt: The hashes of the objects that an earlier check has found corrupt. Their bytes are always read.
    """

    bucket: str = ""
    read_share: float = 0.0
    repairs: bool = False
    settle_s: float = 10.0
    grace_s: float = 3600.0
    removal_age_s: float = 86_400.0
    removes: bool = True
    corrupt: tuple[str, ...] = ()

    def covers(self, account: str, bucket: str) -> bool:
        return not self.bucket or self.bucket in (bucket, f"{account}/{bucket}", f"{short_account(account)}/{bucket}")
