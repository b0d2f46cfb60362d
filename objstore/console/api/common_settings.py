"""The settings that operators change first, by topic, as the console's page presents them before all others."""

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from objstore.runtime.config.server import ROLE_PORTS


class CommonSetting(NamedTuple):
    """names: The full names that are changed together, because several servers each have the setting."""

    title: str
    names: tuple[str, ...]
    meaning: str


TOPICS: Mapping[str, tuple[CommonSetting, ...]] = {
    "S3 clients": (
        CommonSetting("Region", ("s3api.location",), "The region that clients are told for every bucket."),
        CommonSetting(
            "Domains for buckets",
            ("s3api.storage_domain",),
            "With s3.example.com, clients can address the bucket photos as photos.s3.example.com.",
        ),
        CommonSetting(
            "Domains for websites",
            ("s3api.website_domain",),
            "With sites.example.org, the website of the bucket blog is served at blog.sites.example.org.",
        ),
        CommonSetting(
            "Allowed web origins (CORS)",
            ("s3api.default_cors_origins",),
            "The web pages that may send requests to buckets without CORS rules of their own, or * for all.",
        ),
        CommonSetting(
            "Behave like MinIO",
            ("s3api.minio_defaults",),
            "Use MinIO's defaults for CORS, signatures and ACLs, for applications that were written for it.",
        ),
    ),
    "Security": (
        CommonSetting(
            "Encryption at rest",
            ("encryption.encrypt",),
            "Encrypt all new objects, or only those whose request or bucket asks for it. Stored objects do not change.",
        ),
        CommonSetting(
            "Block public access to new buckets",
            ("s3api.aws_bucket_defaults",),
            "New buckets block public access and have no ACLs, as on AWS. Tools that set ACLs then fail.",
        ),
        CommonSetting(
            "Old S3 signatures",
            ("s3api.allow_signature_v2",),
            "Accept signature version 2 only in forms and URLs of objects (urls), also in headers (yes) or never (no).",
        ),
        CommonSetting(
            "Trusted load balancers",
            ("proxy-server.trusted_gateways", "console.trusted_gateways"),
            "The addresses of the load balancers and reverse proxies that may state a client's real address.",
        ),
        CommonSetting(
            "Length of a session",
            ("tempauth.token_life",),
            "The seconds after which a user of the console or of the Swift API must log in again. A shorter length "
            "also applies to existing sessions, including yours.",
        ),
    ),
    "Data safety": (
        CommonSetting(
            "Consistency",
            ("objstore.consistency",),
            "With strong, every read sees the latest write, and needs a majority of the copies. With available, one "
            "copy is enough, but it may be outdated.",
        ),
        CommonSetting(
            "Verification of stored data",
            ("object-auditor.verify_days",),
            "The days within which every byte is read and checked for damage. 0 sets no deadline.",
        ),
        CommonSetting(
            "Reserved space",
            ("object-server.fallocate_reserve",),
            "The space that uploads must leave free on each drive, in bytes or as a percentage.",
        ),
        CommonSetting(
            "Memory of deletions",
            ("reclaim_age",),
            "The seconds for which a deletion is remembered, so that an outdated copy cannot return. Keep it above two "
            "days (172800).",
        ),
    ),
    "Performance": (
        CommonSetting(
            "Processes for requests",
            ("proxy-server.workers",),
            "The number of processes that serve clients on each machine. auto starts one for each CPU core.",
        ),
        CommonSetting(
            "Priority on a busy node",
            ("objstore.prefer",),
            "Whether the requests of clients or the repair of missing copies come first.",
        ),
        CommonSetting(
            "Bandwidth for repair",
            ("object-replicator.rsync_bwlimit",),
            "The KiB per second that one transfer of replicas between drives may use. 0 means no limit.",
        ),
        CommonSetting(
            "Timeout of a drive",
            ("object-server.drive_timeout", "container-server.drive_timeout", "account-server.drive_timeout"),
            "The seconds after which an unresponsive drive is taken out of service. Raise it if drives spin down.",
        ),
    ),
    "Logs": (
        CommonSetting(
            "Log level",
            tuple(f"{role}.log_level" for role in ROLE_PORTS),
            "The least severe messages that all servers write to their logs.",
        ),
        CommonSetting(
            "Audit log",
            ("objstore.audit_file",),
            "The file in which each node records every request and administrative command. If empty, none is written.",
        ),
    ),
}


def topics_for(present: Collection[str]) -> list[dict[str, Any]]:
    """Returns TOPICS as JSON values, limited to the `present` names. A node with LDAP, for example, lacks tempauth."""
    found = []
    for title, settings in TOPICS.items():
        own = (each._asdict() | {"names": [name for name in each.names if name in present]} for each in settings)
        if rows := [row for row in own if row["names"]]:
            found.append({"title": title, "settings": rows})
    return found
