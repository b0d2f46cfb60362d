"""A site's access to its own cluster: a proxy, the registers of the ledger and the report, and the pairing.

/.site/<NUL>ledger/<NUL>0 … 15        the shards of the ledger
/.site/<NUL>ledger/<NUL>report        the result of the latest round
"""

import hmac
import json
import logging
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from objstore.admin.configuration.settings import store_entry
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import identity_of
from objstore.core.errors import DomainError
from objstore.core.existence import Existence
from objstore.http.client.peer_identity import calling_as
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.server.app import ProxyApp, make_services
from objstore.proxy.server.deletion_evidence import DeletionEvidence
from objstore.proxy.server.register import VALUE_BYTES_MAX, SealedRegisters
from objstore.proxy.server.settings import ProxySettings
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.site import SITE_ENTRY, SitePairing
from objstore.runtime.process import shutdown

REPORT = "report"
_PROXY = {"read_local_drives": "no", "account_autocreate": "yes", "error_suppression_interval": "0"}
_QUIET = logging.Logger("objstore.site.proxy", logging.CRITICAL)
"""The caller reports the outcome once, instead of each refused connection."""


class SiteError(DomainError):
    """An operation on the pair of sites has failed. The message says why, and has no secret."""


class SiteConflict(SiteError):
    """An item cannot be applied as it is, and a repetition would not change that."""


@dataclass(frozen=True, slots=True)
class SiteReport:
    """What a site's latest rounds have found. Times are in seconds since 1970, and None if there is none yet.

    pairing, node, at_s: The pairing's id, the node that runs the rounds, and the time of the report.
    shards: The digests of the ledger's shards.
    point_s: The ledger has every earlier change of this site, and the other site has every earlier object.
    received_s: This site has everything that the other one acknowledged before this time of the other's clock.
    delivered_s: The other site's received_s, which is this site's recovery point.
    quiet_s: No write has been acknowledged here since this time, because the site is not active.
    restored_s: The time at which this site found that it has less than it had confirmed, as after a restore.
    refilled_s: The other site's restored_s, once this one has begun to compare all buckets again.
    contact_s, other_role: The time of the other site's last response, and its role then.
    behind, problems: The first of the items that the other site lacks, and of the errors.
    notes: The latest items that were applied with a difference.
    safeguards, lacking: What protects data here (safeguards.py), and the first of those that only the other site has.
    backlog_s, measured_s: The time that the waiting objects need at the bandwidth limit, and the start of the round
        that has counted them.
    contact_count, peer_contact_count: The number of the other site's responses, and the highest contact_count that
        the other site has reported. Release 0.4 has neither.
    """

    pairing: str = ""
    node: str = ""
    at_s: float = 0.0
    shards: list[str] = field(default_factory=list)
    point_s: float | None = None
    received_s: float | None = None
    delivered_s: float | None = None
    quiet_s: float | None = None
    restored_s: float | None = None
    refilled_s: float | None = None
    contact_s: float | None = None
    other_role: str = ""
    behind: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    safeguards: list[str] = field(default_factory=list)
    lacking: list[str] = field(default_factory=list)
    backlog_s: float = 0.0
    measured_s: float = 0.0
    contact_count: int = 0
    peer_contact_count: int = 0

    @classmethod
    def parse(cls, content: dict[str, Any], pairing: str) -> SiteReport:
        """Returns an empty report in place of one from another pairing."""
        known = {name: value for name, value in content.items() if name in cls.__slots__}
        return cls(**known) if known.get("pairing") == pairing else cls(pairing)

    def has_gone_back(self, theirs: SiteReport) -> bool:
        """Returns whether the other site knows of a later report of this site, whose drives were then restored."""
        has_lost_changes = (theirs.delivered_s or 0.0) > (self.received_s or 0.0)
        has_lost_contacts = theirs.peer_contact_count > self.contact_count
        return theirs.refilled_s == self.restored_s and (has_lost_changes or has_lost_contacts)

    def after_contact(self, theirs: SiteReport, other_role: str, now_s: float) -> SiteReport:
        """Returns the report with what a response has shown. What a restored site has reported before is forgotten."""
        is_same = theirs.restored_s == self.refilled_s
        highest_count = max(self.peer_contact_count, theirs.contact_count)
        return replace(
            self,
            contact_s=now_s,
            other_role=other_role,
            delivered_s=latest(self.delivered_s, theirs.received_s) if is_same else None,
            contact_count=self.contact_count + 1,
            peer_contact_count=highest_count if is_same and theirs.contact_count else 0,
        )


def latest(*times: float | None) -> float | None:
    return max(filter(None, times), default=None)


class SiteStore:
    """The methods block, and raise DomainError. `proxy` and `client` must be used in the hub (green.in_hub)."""

    def __init__(self, directory: ClusterDirectory) -> None:
        """Raises ConfigError or RingFileError."""
        self.directory, self.cluster = directory, load_cluster(directory.etc)
        settings = ProxySettings.from_pairs(_PROXY)[0].of_cluster(self.cluster.is_strong)

        def open_proxy() -> None:
            with calling_as(identity_of(self.cluster)), shutdown.collecting() as self._hooks:
                self.proxy = ProxyApp(make_services(self.cluster, settings, {}, _QUIET))
                self.client = InternalClient(self.proxy.at_the_edge(self.proxy), "objstore site")
                self._evidence = DeletionEvidence(self.proxy.infos)

        green.in_hub(open_proxy)
        secrets, prefix = self.cluster.secrets, self.cluster.limits.auto_create_account_prefix
        key = hmac.digest(secrets.prefix + b"\0" + secrets.suffix, b"objstore site ledger", "sha256")
        self._registers = SealedRegisters(self.proxy, [key], f"{prefix}site", "ledger", "SITE")

    def close(self) -> None:
        green.in_hub(lambda: shutdown.run(self._hooks))

    def require_deleted(self, account: str, bucket: str) -> None:
        """Raises SiteError unless a majority proves the deletion of an account or its bucket. It runs in the hub."""
        found = self._evidence.container(account, bucket).existence if bucket else self._evidence.account(account)
        if found is not Existence.DELETED:
            raise SiteError(f"{account}/{bucket} looks deleted, but its replicas do not confirm that")

    def send(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str],
        *expected: int,
        facts: Mapping[str, object] | None = None,
    ) -> int:
        """Sends a request without a body from the hub, and returns its status, which is a success or expected."""
        response = self.client.request(method, f"/v1/{path}", headers=headers, facts=facts)
        response.discard()
        if not response.is_success and response.status not in expected:
            kind = SiteConflict if response.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.FORBIDDEN) else SiteError
            raise kind(f"this site responded to a {method} with {response.status_line}")
        return response.status

    def read(self, name: object) -> tuple[dict[str, Any], str]:
        """Returns a register's JSON object and its ETag."""
        found = green.in_hub(lambda: self._registers.read(str(name)))
        assert found is not None
        return json.loads(found.data or b"{}"), found.etag

    def write(self, name: object, content: object, etag: str) -> str:
        """Replaces a register that still has this ETag, and returns the new one."""
        data = json.dumps(content, separators=(",", ":")).encode()
        if len(data) > (bytes_max := 2 * VALUE_BYTES_MAX):
            raise SiteError(f"a shard of the ledger would exceed {bytes_max >> 20} MiB")
        if not etag:
            green.in_hub(self._registers.create_container)
        if (stored := green.in_hub(lambda: self._registers.replace(str(name), data, etag))) is None:
            raise SiteError("another node has changed the ledger")
        return stored

    def report(self, pairing: SitePairing) -> SiteReport:
        return SiteReport.parse(self.read(REPORT)[0], pairing.id)

    def write_report(self, report: SiteReport, etag: str) -> str:
        return self.write(REPORT, asdict(report), etag)


def read_pairing(directory: ClusterDirectory) -> SitePairing:
    return SitePairing.load(read_record(directory).config.value(SITE_ENTRY))


def change_pairing(
    directory: ClusterDirectory, before: SitePairing, author: str, **changes: Any
) -> tuple[SitePairing, list[dict[str, str]]]:
    """Changes fields on all nodes. Returns the result, and the state of the nodes on which it is not in effect.

    Raises SiteError if the pairing is no longer `before`.
    """
    after = replace(before, **changes)

    def value(config: ClusterConfig) -> str:
        if SitePairing.load(config.value(SITE_ENTRY)) not in (before, after):
            raise SiteError("the pairing has changed meanwhile; see objstore site status, and repeat the command")
        return after.dump()

    result = store_entry(directory, SITE_ENTRY, value, author, "site", after.role or "unpaired")
    return after, [node for node in result["nodes"] if node["state"] != "applied"]
