"""An InfoService with fixed results, for filters that look up account or container info."""

from objstore.core.info import AccountInfo, ContainerInfo, ObjectInfo
from objstore.core.quota import HeldClaim, QuotaUsage, SeenClaims
from objstore.core.wire.quota_claim import RECENT_S


class FixedInfos:
    """Containers are keyed by (account, container) and objects by (account, container, object). Others do not exist."""

    def __init__(self, accounts=None, containers=None, objects=None):
        self.accounts: dict[str, AccountInfo] = accounts or {}
        self.containers: dict[tuple[str, str], ContainerInfo] = containers or {}
        self.objects: dict[tuple[str, str, str], ObjectInfo] = objects or {}
        self.asked: list[str] = []

    def storage_classes(self):
        return {}

    def account(self, environ, account, *, fresh=False):
        self.asked.append(account)
        return self.accounts.get(account, AccountInfo(404))

    def is_counted(self, environ, account, container, obj):
        return True

    def claim_quota(self, environ, account, container, size_bytes):
        seen = SeenClaims(QuotaUsage(), QuotaUsage(size_bytes, 1), RECENT_S, {})
        return HeldClaim(seen, lambda keep_s: None, lambda: True)

    def container(self, environ, account, container, *, fresh=False):
        self.asked.append(f"{account}/{container}")
        return self.containers.get((account, container), ContainerInfo(404))

    def object(self, environ, account, container, obj):
        self.asked.append(f"{account}/{container}/{obj}")
        return self.objects.get((account, container, obj), ObjectInfo(404))
