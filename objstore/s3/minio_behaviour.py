"""The differences between MinIO and AWS that `minio_defaults` selects. The module is pure.

An operation reaches them as `call.settings.minio`, and never reads `minio_defaults` itself. Each difference has a row
in the table "MinIO's behaviour" of doc/coming-from-minio.md, and a test against the real MinIO. A behaviour of MinIO
that weakens protection does not belong here.

Two differences change the meaning of stored policies and keys, so they have settings of their own. They also concern
the Swift API and authorization, which lie below this package, and therefore travel in the environ:

    minio_grants          s3/access/initial.py, s3/access/visible_buckets.py, authz/request_parser.py
    drop_leading_slash    http/wsgi/leading_slash.py
"""

from __future__ import annotations

from dataclasses import dataclass

from objstore.config.cluster import MinioSwitches
from objstore.http.wsgi.environ import DROPS_LEADING_SLASH, MINIO_GRANTS, Environ
from objstore.http.wsgi.leading_slash import ONLY_SLASHES, stored_name
from objstore.s3.protocol.errors import invalid_argument
from objstore.s3.protocol.target import S3Target

MINIO_DEFAULTS = {
    "default_cors_origins": "*",
    "allow_signature_v2": "yes",
    "storage_domain": "",
    "refuse_existing_bucket": "yes",
    "ignore_public_acls": "yes",
}
"""The defaults that minio_defaults selects for other settings."""


def switched_on(switches: MinioSwitches, has_minio_defaults: bool) -> dict[str, bool]:
    """Returns the entries that the environ of every client's request gets."""
    values = {MINIO_GRANTS: switches.grants, DROPS_LEADING_SLASH: switches.drops_leading_slash}
    return {key: True for key, value in values.items() if (has_minio_defaults if value == "auto" else value)}


def stored_target(environ: Environ, target: S3Target) -> S3Target:
    """Returns the target that a client means. Raises S3Error, so that BUCKET// never stands for the bucket."""
    if target.key is None or not target.key.startswith("/"):
        return target
    if not (key := stored_name(environ, target.key)):
        raise invalid_argument("key", target.key, ONLY_SLASHES)
    return target._replace(key=key)


@dataclass(frozen=True, slots=True)
class MinioBehaviour:
    """Decides each difference that has no setting of its own. While `is_on` is false, AWS's behaviour applies."""

    is_on: bool = False
