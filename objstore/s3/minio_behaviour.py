"""The differences between MinIO and AWS that `minio_defaults` selects. The module is pure.

An operation reaches them as `call.settings.minio`, and never reads `minio_defaults` itself. Each difference has a row
in the table "MinIO's behaviour" of doc/coming-from-minio.md, and a test against the real MinIO. A behaviour of MinIO
that weakens protection does not belong here.
"""

from __future__ import annotations

from dataclasses import dataclass

MINIO_DEFAULTS = {
    "default_cors_origins": "*",
    "allow_signature_v2": "yes",
    "storage_domain": "",
    "refuse_existing_bucket": "yes",
    "ignore_public_acls": "yes",
}
"""The defaults that minio_defaults selects for other settings."""


@dataclass(frozen=True, slots=True)
class MinioBehaviour:
    """Decides each difference that has no setting of its own. While `is_on` is false, AWS's behaviour applies."""

    is_on: bool = False
