"""The targets of events, which only the operator defines, and the ARNs by which rules name them."""

import re
from dataclasses import dataclass

KINDS = ("webhook", "kafka", "amqp", "redis")
BACKLOG_LIMIT = 1_000_000
MINIO_BACKLOG_LIMIT = 100_000
REFUSE, DROP = "refuse", "drop"
is_target_name = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]{0,63}").fullmatch
_SERVICES = ("sqs", "sns", "lambda")


@dataclass(frozen=True, slots=True)
class EventTarget:
    """A target as every node knows it.

    kind: One of KINDS.
    sealed: The encrypted address and credentials (cluster/event_targets/addresses.py).
    backlog_limit: The number of undelivered events at which the backlog is full.
    when_full: REFUSE fails the writes that would add an event to a full backlog. DROP discards its oldest events.
    accounts: The accounts whose buckets may use the target. If it is empty, all may.
    is_removed: The operator has removed the target. Only this explicit record stops events from being queued.
    has_minio_format: The target is from MinIO's variables or `mc admin`, so its consumer expects MinIO's messages.
    """

    name: str
    kind: str
    sealed: str = ""
    backlog_limit: int = BACKLOG_LIMIT
    when_full: str = REFUSE
    accounts: tuple[str, ...] = ()
    is_removed: bool = False
    has_minio_format: bool = False

    @property
    def arn(self) -> str:
        return f"arn:objstore:sqs::{self.name}:{self.kind}"

    def serves(self, account: str) -> bool:
        return not self.is_removed and (not self.accounts or account in self.accounts)


def target_name_in(arn: str) -> str | None:
    """Returns the name of the target that an ARN refers to, or None if the text is not such an ARN.

    Only the name counts, so that configurations that were written for other stores keep working:

        arn:objstore:sqs::NAME:webhook    arn:minio:sqs::NAME:webhook    arn:aws:sqs:us-east-1:123456789012:NAME
    """
    parts = arn.split(":")
    if len(parts) not in (6, 7) or parts[0] != "arn" or parts[2] not in _SERVICES:
        return None
    name = parts[-2] if parts[-1] in KINDS and not parts[1].startswith("aws") else parts[-1]
    return name if is_target_name(name) else None
