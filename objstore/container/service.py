"""The dependencies of the container server's handlers, which are created once per process."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from objstore.backend.dbserver.server import DatabaseServer
from objstore.container.account_update import AccountUpdates, is_unacknowledged
from objstore.container.reporter import CountReporter
from objstore.container.settings import ContainerServerSettings
from objstore.container.template import ContainerTemplate
from objstore.core.errors import BadRequest
from objstore.core.http import metadata_headers
from objstore.core.names import SHARDS_PREFIX, BackendPath
from objstore.core.policy import LEGACY_INDEX
from objstore.core.timestamp import Timestamp
from objstore.core.wire import name_claim
from objstore.core.wire.request import POLICY_INDEX
from objstore.core.wire.update_targets import UpdateTarget
from objstore.http.wsgi.request import Request
from objstore.runtime.config.sync_realms import LiveRealms
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.stat import ContainerStat

META_PREFIX = "x-container-meta-"
SYSMETA_PREFIX = "x-container-sysmeta-"

_SYNC_TO = "x-container-sync-to"
_KEPT_NAMES = ("x-container-read", "x-container-write", "x-container-sync-key", _SYNC_TO)


@dataclass(frozen=True, slots=True)
class ContainerService:
    node: DatabaseServer
    settings: ContainerServerSettings
    account_updates: AccountUpdates
    realms: LiveRealms
    reports: CountReporter | None
    """If this is None, only the updater reports changed counts to accounts."""
    shard_reports: CountReporter | None
    """The reporter for shards, which has a shorter interval."""
    template: ContainerTemplate = field(default_factory=ContainerTemplate)

    def broker(self, path: BackendPath) -> ContainerBroker:
        """Returns the broker of the container that a path names. Raises DeviceUnavailable."""
        assert path.account is not None and path.container is not None
        return ContainerBroker(self.node.database(path, path.account, path.container))

    def note_change(self, path: BackendPath, broker: ContainerBroker) -> None:
        """Records that a container may have to be reported to its account."""
        is_shard = path.account is not None and path.account.startswith(SHARDS_PREFIX)
        if (reports := is_shard and self.shard_reports or self.reports) is not None:
            reports.note(path, broker)

    def note_rows(self, path: BackendPath, broker: ContainerBroker) -> None:
        """Works like note_change(). A report costs a commit, so the counts of bucket names are left to the updater."""
        if path.account != name_claim.ACCOUNT:
            self.note_change(path, broker)

    def report_to_account(
        self,
        request: Request,
        path: BackendPath,
        nodes: Sequence[UpdateTarget],
        broker: ContainerBroker,
        info: ContainerStat,
    ) -> list[int | None]:
        """Reports a container to its account, and returns the status from each account server."""
        statuses = self.account_updates.send(request, path, nodes, info)
        if any(map(is_unacknowledged, statuses)):
            self.note_change(path, broker)
        return statuses

    def check_metadata(self, metadata: meta.Metadata) -> None:
        """Raises BadRequest if the metadata exceeds the limits of a container."""
        meta.check_limits(metadata, META_PREFIX, self.node.limits)

    def may_create(self, account: str) -> bool:
        """Returns whether a row creates its container if the container is missing."""
        return self.node.is_auto_created(account) and not account.startswith(SHARDS_PREFIX)

    def policy_of(self, request: Request, header: str = POLICY_INDEX) -> int | None:
        """Returns the policy index in a header, or None if it is absent. Raises BadRequest for an unknown policy."""
        text = request.header(header)
        if text is None:
            return None
        policy = self.node.policies.by_index(text)
        if policy is None:
            raise BadRequest(f"Invalid {header} {text!r}")
        return policy.index

    def row_policy(self, request: Request) -> int:
        """Returns the policy of an object's row, which is 0 if the request names none."""
        index = self.policy_of(request)
        return LEGACY_INDEX if index is None else index

    def metadata_of(self, request: Request, timestamp: Timestamp) -> meta.Metadata:
        """Returns the metadata that a request sets, with its timestamp. An empty value removes an item.

        Raises BadRequest.
        """
        prefixes = (META_PREFIX, SYSMETA_PREFIX)
        items = dict(metadata_headers.stored(request.headers("x-container-"), prefixes))
        names = (*_KEPT_NAMES, "x-versions-location") if self.settings.allow_versions else _KEPT_NAMES
        for name in names:
            value = request.header(name)
            if value is not None:
                if name == _SYNC_TO:
                    self.realms.current.address(value, self.settings.allowed_sync_hosts)
                items.update(metadata_headers.stored([(name, value)], (name[:-1],)))
        return meta.with_timestamp(items.items(), timestamp)
