"""The other site of a pair as the Target of a bucket (doc/formats/site.md)."""

import time
from collections.abc import Callable, Mapping, Sequence
from urllib.parse import quote

from objstore.client.account import Account
from objstore.client.copying.connection import s3_client
from objstore.client.copying.peer import PeerTarget
from objstore.client.copying.stores import PRESENT, ChangeResult, Source
from objstore.client.copying.version import ObjectVersion
from objstore.client.errors import ClientError
from objstore.client.s3 import S3Client, S3Credentials
from objstore.core.bucket_replication.progress import ReplicationFlow
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.site import SIGNATURE_HEADER, SITE_MARK, site_mark, site_signature
from objstore.http.wsgi.environ import INFO, Environ
from objstore.runtime import green
from objstore.runtime.config.site import STANDBY, SiteFile

_WAITS, _WAIT_S = 120, 0.25


class SiteTarget(PeerTarget):
    """environ: The services of this cluster's proxy."""

    def __init__(self, target: ReplicationTarget, flow: ReplicationFlow, environ: Environ, site: SiteFile) -> None:
        super().__init__(_SiteClient(s3_client(target).account, target, flow.account), flow.target_bucket)
        self._flow, self._environ, self._site = flow, environ, site

    def apply(self, changes: Sequence[ObjectVersion], source: Source) -> list[ChangeResult]:
        """Raises ClientError if the other site does not get the bucket's settings in time."""
        pairing = self._site.current()
        # A standby has its replicas from the active site. A comparison still sends those that are missing there.
        is_sent = [pairing.role != STANDBY or not each.is_replica or each.is_modified for each in changes]
        sent = [each for each, is_new in zip(changes, is_sent, strict=True) if is_new]
        if sent:
            self._await_settings(pairing.id)
        results = iter(super().apply(sent, source))
        return [next(results) if is_new else PRESENT for is_new in is_sent]

    def _await_settings(self, pairing: str) -> None:
        """The changes have been read already, so the bucket's current settings include all that preceded them."""
        for _ in range(_WAITS):
            info = self._environ[INFO].container(self._environ, self._flow.account, self._flow.bucket)
            if info.sysmeta.get(SITE_MARK) == site_mark(pairing, info):
                return
            green.sleep(_WAIT_S)
        raise ClientError("the objects are waiting until the other site has the bucket's settings")


class _SiteClient(S3Client):
    """Addresses the containers of any account, and signs with the pairing's secret."""

    def __init__(self, connection: Account, target: ReplicationTarget, account: str) -> None:
        super().__init__(connection, [S3Credentials(target.access_key, target.secret)])
        self._root = f"/v1/{account}"

    def _prepared(
        self, credentials: S3Credentials, method: str, path: str, query: Mapping[str, str], headers: Mapping[str, str]
    ) -> tuple[str, Callable[[str], dict[str, str]]]:
        path, parameters = f"{self._root}/{path}", "&".join(f"{name}={quote(query[name], '')}" for name in query)

        def sign(host: str) -> dict[str, str]:
            request = credentials.key_id, method, path, parameters
            return {"Host": host, SIGNATURE_HEADER: site_signature(credentials.secret, int(time.time()), *request)}

        return f"{quote(path)}?{parameters}", sign
