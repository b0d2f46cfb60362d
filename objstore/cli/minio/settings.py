"""The MINIO_* variables that become settings, event targets and buckets."""

import argparse
import json
import re
from collections.abc import Iterator, Sequence
from functools import partial

from objstore.admin.configuration.catalog import field_of
from objstore.cli.cluster.options.declared import AUDIT_PREFIX, Declaration
from objstore.cli.cluster.options.initial_buckets import InitialBucket, StartStep, bucket_list, owners_credentials
from objstore.cli.minio.variables import MinioVariables
from objstore.cli.terminal import USAGE, CommandError
from objstore.client.account import Account
from objstore.client.s3 import S3Client
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.core.events.targets import DROP, MINIO_BACKLOG_LIMIT, EventTarget, is_target_name
from objstore.proxy.s3.access.public_level import NO_POLICY
from objstore.runtime.config.comments import has_comment

CONSOLE_URL = "MINIO_BROWSER_REDIRECT_URL"
_AUTO_ENCRYPTION = "MINIO_KMS_AUTO_ENCRYPTION"
_CORS, _ENCRYPT = "s3api.default_cors_origins", "encryption.encrypt"
_SETTINGS = {
    "s3api.location": ("MINIO_SITE_REGION", "MINIO_REGION_NAME", "MINIO_REGION"),
    "s3api.storage_domain": ("MINIO_DOMAIN",),
    _CORS: ("MINIO_API_CORS_ALLOW_ORIGIN",),
    "console.public_endpoint": ("MINIO_SERVER_URL",),
    "console.public_url": (CONSOLE_URL,),
}
"""The variables for each setting. The first that is set applies."""
_DOWNLOAD = ("s3:GetBucketLocation", "s3:ListBucket", "s3:GetObject")
_UPLOAD = (
    "s3:GetBucketLocation", "s3:ListBucketMultipartUploads", "s3:AbortMultipartUpload", "s3:DeleteObject",
    "s3:ListMultipartUploadParts", "s3:PutObject",
)  # fmt: skip
_ANONYMOUS_ACTIONS = {
    **dict.fromkeys(("", "none", "private"), ()),
    "download": _DOWNLOAD,
    "upload": _UPLOAD,
    "public": (*_DOWNLOAD, *_UPLOAD[1:]),
}
"""What `mc anonymous set` allows for each word that may follow a name in MINIO_DEFAULT_BUCKETS."""


def declaration_of(variables: MinioVariables) -> Declaration:
    """Returns the settings and the targets. Raises CommandError."""
    declaration = Declaration(defaults={"s3api.minio_defaults": "yes"})
    for setting, names in _SETTINGS.items():
        if given := [(name, value) for name in names if (value := variables.text(name))]:
            declaration.settings[setting] = checked(setting, *given[0])
    declaration.lasting.add(_CORS)
    if not variables.text(_AUTO_ENCRYPTION):
        declaration.lasting.add(_ENCRYPT)
    elif variables.is_on(_AUTO_ENCRYPTION):
        declaration.settings[_ENCRYPT] = "all"
    _declare_webhooks(declaration, variables, "MINIO_NOTIFY_WEBHOOK", "QUEUE_LIMIT", "")
    declaration.audit_targets = _declare_webhooks(
        declaration, variables, "MINIO_AUDIT_WEBHOOK", "QUEUE_SIZE", AUDIT_PREFIX
    )
    return declaration


def checked(setting: str, variable: str, value: str) -> str:
    """Returns a value if the setting accepts it. Raises CommandError, which names the variable."""
    definition = field_of(setting)
    assert definition is not None
    kind = definition.metadata["kind"]
    try:
        # In an ini file, "%(" would copy the value of another key, and " #" would begin a comment.
        if not value.isprintable() or "%(" in value or has_comment(setting.rpartition(".")[2], value):
            raise ValueError
        kind.parse(value)
    except ValueError:
        raise CommandError(
            f"{variable}={value!r:.200}: expected {kind.expected}, on one line without a comment", code=USAGE
        ) from None
    return value


def _declare_webhooks(
    declaration: Declaration, variables: MinioVariables, family: str, limit_key: str, prefix: str
) -> list[str]:
    """Declares the targets of a family of variables, and returns the names of the enabled ones.

    A target's name is `prefix` and its ID in MinIO.
    """
    names = []
    for suffix in variables.suffixes(f"{family}_ENABLE"):
        enable, endpoint, token, limit = (
            f"{family}_{key}{suffix}" for key in ("ENABLE", "ENDPOINT", "AUTH_TOKEN", limit_key)
        )
        address, count = TargetAddress(variables.text(endpoint), variables.text(token)), variables.text(limit) or "0"
        name = prefix + (suffix[1:] or "_")
        if not variables.is_on(enable):
            declaration.disabled_targets.add(name)
            continue
        if not is_target_name(name):
            raise CommandError(f"{enable}: expected a short ID of letters, digits, _ and -", code=USAGE)
        if not re.fullmatch("[0-9]{1,12}", count):
            raise CommandError(f"{limit}={count!r:.80}: expected a number of events", code=USAGE)
        try:
            address.check_webhook()
        except ValueError as error:
            raise CommandError(f"{endpoint}: {error}".replace("--secret-file", token), code=USAGE) from None
        # MinIO never refuses a write because of a target that is down. The audit log has one format.
        limit_count = int(count) or MINIO_BACKLOG_LIMIT
        target = EventTarget(name, address.kind, "", limit_count, DROP, has_minio_format=not prefix)
        declaration.targets.append((target, address))
        names.append(name)
    return names


def default_buckets(variables: MinioVariables, declaration: Declaration) -> Iterator[InitialBucket]:
    """Yields the buckets of MINIO_DEFAULT_BUCKETS, and declares their policies. Raises CommandError."""
    for item in filter(None, re.split(r"[,;\s]+", variables.text("MINIO_DEFAULT_BUCKETS"))):
        name, _, access = item.partition(":")
        try:
            if not bucket_list(name) or access not in _ANONYMOUS_ACTIONS:
                raise argparse.ArgumentTypeError(f"{item!r:.80}: expected NAME, or NAME:none|download|upload|public")
        except argparse.ArgumentTypeError as error:
            raise CommandError(f"MINIO_DEFAULT_BUCKETS: {error}", code=USAGE) from None
        if actions := _ANONYMOUS_ACTIONS[access]:
            declaration.steps.append(StartStep(f"set the policy of the bucket {name}", partial(_allow, name, actions)))
        yield InitialBucket(name)


def _allow(bucket: str, actions: Sequence[str], directory: ClusterDirectory, account: Account) -> None:
    """Allows these actions to everyone, unless the bucket has a policy already. Raises ClientError."""
    s3 = S3Client(account, owners_credentials(directory))
    if s3.read(bucket, "policy", absent=NO_POLICY) is None:
        statements = [
            {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": own, "Resource": [f"arn:aws:s3:::{resource}"]}
            for resource, own in (
                (bucket, [each for each in actions if "Bucket" in each]),
                (f"{bucket}/*", [each for each in actions if "Bucket" not in each]),
            )
        ]
        s3.request(
            "PUT", bucket, {"policy": ""}, json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
        )
