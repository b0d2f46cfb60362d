"""The targets of replication: other stores, with the credentials for them. Only the operator approves an address."""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from urllib.parse import urlsplit

from objstore.core.bucket_replication.rules import Destination

OBJSTORE, S3, SWIFT = TARGET_KINDS = ("objstore", "s3", "swift")


@dataclass(frozen=True, slots=True)
class ReplicationTarget:
    """A target as every node knows it.

    kind: One of TARGET_KINDS.
    endpoint: The URL of the S3 API, or the authentication URL of Swift.
    access_key, secret: The credentials. For Swift, they are the user and its key or password.
    authorities: The certificates to trust, in PEM format, or "" for those of the system.
    bytes_per_s: The limit for the whole cluster's traffic to the target, or 0.
    accounts: The accounts whose buckets may use the target. They can write wherever its credentials can.
    source_bucket, bucket: If set, the only bucket that may use the target, and the only one that it may write.
    options: `plaintext` lets encrypted objects be stored without encryption. A Keystone user has `project`,
        `project_domain` and `user_domain`.
    approved_by: The operator's target with the same address, if an account has added this one with its own credentials.
    is_site: The target is the other one of a pair of sites. It serves the rules of sites in all accounts, and no other.
    """

    name: str
    kind: str
    endpoint: str
    access_key: str = ""
    secret: str = field(default="", repr=False)
    region: str = ""
    authorities: str = field(default="", repr=False)
    bytes_per_s: int = 0
    accounts: tuple[str, ...] = ()
    source_bucket: str = ""
    bucket: str = ""
    options: Mapping[str, str] = field(default_factory=dict, hash=False)
    approved_by: str = ""
    is_site: bool = False

    def is_offered_to(self, account: str, source_bucket: str) -> bool:
        """Returns whether the users of a bucket may see the target and name it in their rules."""
        return not self.is_site and account in self.accounts and self.source_bucket in ("", source_bucket)

    def serves(self, account: str, source_bucket: str, destination: Destination) -> bool:
        """Returns whether a stored rule may use the target. The operator can withdraw that after the rule was set."""
        return self.is_site or (self.is_offered_to(account, source_bucket) and self.bucket in ("", destination.bucket))

    def without_address(self, text: str) -> str:
        """Replaces the address in a message by the target's name, because only the operator may know it."""
        authority = urlsplit(self.endpoint)
        for part in (self.endpoint, authority.netloc, authority.hostname, self.access_key):
            text = re.sub(rf"(?<![\w.-]){re.escape(part)}(?![\w-])", self.name, text) if part else text
        return text


def name_for_bucket(account: str, source_bucket: str, endpoint: str, bucket: str) -> str:
    """Returns the name of the target that connects two buckets. Adding it again therefore replaces it."""
    return hashlib.sha256(json.dumps([account, source_bucket, endpoint, bucket]).encode()).hexdigest()[:16]


def dump_targets(targets: Mapping[str, ReplicationTarget]) -> bytes:
    return json.dumps({"targets": [asdict(targets[name]) for name in sorted(targets)]}).encode()


def load_targets(data: bytes) -> dict[str, ReplicationTarget]:
    """Parses the result of dump_targets(). Raises ValueError for an unknown field, which might be a restriction."""
    try:
        listed = json.loads(data)["targets"] if data else []
        return {each["name"]: ReplicationTarget(**{**each, "accounts": tuple(each["accounts"])}) for each in listed}
    except (TypeError, KeyError) as error:
        raise ValueError(f"not a list of targets that this release knows: {error}") from None
