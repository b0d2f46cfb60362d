"""The routes of the admin API, and this store's equivalents of those that it refuses."""

import re
from collections.abc import Mapping

from objstore.proxy.s3.minio_admin import (
    data_usage,
    policies,
    quotas,
    replication,
    server_info,
    service_accounts,
    trace,
    users,
    webhooks,
)
from objstore.proxy.s3.minio_admin.call import AdminRoute
from objstore.proxy.s3.minio_admin.messages import AdminRefused, not_implemented

ROUTES: Mapping[tuple[str, str], AdminRoute] = {
    **users.ROUTES,
    **policies.ROUTES,
    **service_accounts.ROUTES,
    **quotas.ROUTES,
    **replication.ROUTES,
    **server_info.ROUTES,
    **data_usage.ROUTES,
    **trace.ROUTES,
    **webhooks.ROUTES,
}
"""The route for each method and path below /minio/admin/v3/."""

_EQUIVALENTS = {
    "(background-)?heal": "The replicators and auditors repair data continuously. See: objstore status",
    ".*config": "Use: objstore config set. For a webhook: mc admin config set ALIAS notify_webhook:ID endpoint=URL",
    "service": "Use: objstore node, objstore down or objstore up",
    "update$": "Stop all nodes, and start the new release. See doc/operations/upgrade.md",
    "storageinfo|accountinfo|top/": "Use: objstore status, or objstore bucket list",
    "healthinfo|obdinfo|inspect|profil|speedtest": "Use: objstore doctor",
    "metrics|bandwidth": "Prometheus can read /metrics. See: objstore metrics",
    "log$": "Use: objstore logs",
    "pools/|rebalance/": "Use: objstore drive, or objstore node",
    "tier": "A tier is a storage class. Use: objstore policy add --class, and objstore usage --by class",
    "kms/": "The root secrets are in a file or in a key manager. See doc/operations/encryption.md",
    "idp": "Use LDAP or OpenID Connect as in doc/operations/identity.md and doc/s3-iam.md",
    "site-replication/": "Use: objstore site",
    "replication/": "Use: objstore replicate verify",
    "(export|import)-": "Use: objstore import. For backups, see doc/operations/backup.md",
    "temporary-account-info|revoke-tokens": "Temporary credentials are not stored. They end with their access key.",
    ".*-job": "Use: objstore cp, objstore import or objstore bucket lifecycle",
}
"""The advice for the paths that begin with each pattern."""


def unsupported(name: str) -> AdminRefused:
    return not_implemented(
        f"This store does not serve the route {name[:64]!r} of MinIO's admin API. {advice_for(name)}"
    )


def advice_for(name: str) -> str:
    return next((text for pattern, text in _EQUIVALENTS.items() if re.match(pattern, name)), "See: objstore --help")
