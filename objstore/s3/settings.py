"""The options of [filter:s3api]. Names are Swift's where it has the same."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from objstore.config.settings import Kind, Settings, boolean, names, number, setting, text


def _urls_or_boolean(value: str) -> bool | Literal["urls"]:
    return "urls" if value.lower() == "urls" else bool(boolean.parse(value))


@dataclass(frozen=True)
class S3Settings(Settings):
    enabled: bool = setting("yes", boolean, "Serve S3 clients; off: such requests are answered as any other path is.")
    storage_domain: tuple[str, ...] = setting(
        "localhost", names, "Domains whose subdomains name buckets: photos.s3.example.com with s3.example.com."
    )
    location: str = setting("us-east-1", text, "The region that buckets are in.")
    check_region: bool = setting("no", boolean, "Refuse signatures of another region than `location`.")
    allow_signature_v2: bool | Literal["urls"] = setting(
        "urls",
        Kind(_urls_or_boolean, "urls, yes or no"),
        "Where to accept signature version 2, which covers less of a request than version 4. urls: only in presigned "
        "URLs, which boto3 and aws sign this way in us-east-1. yes: also in the Authorization header. no: nowhere.",
    )
    allowable_clock_skew: int = setting(
        "900", number(1), "Seconds by which the clocks of clients may differ from this server's."
    )
    aws_bucket_defaults: bool = setting(
        "no",
        boolean,
        "New buckets as AWS makes them: public access blocked, and no ACLs (BucketOwnerEnforced). Most tools that set "
        "ACLs expect to be allowed to.",
    )
    min_segment_size: int = setting(
        "5242880", number(1), "Bytes that a part of an upload has at least, but for the last.", advanced=True
    )
    max_upload_part_num: int = setting("10000", number(1, 10000), "Parts of an upload at most.", advanced=True)
    max_parts_listing: int = setting("1000", number(1, 10000), "Parts of a page of ListParts at most.", advanced=True)
    max_bucket_listing: int = setting("1000", number(1, 10000), "Keys of a page at most.", advanced=True)
    max_multi_delete_objects: int = setting("1000", number(1), "Keys of one DeleteObjects at most.", advanced=True)
    multi_delete_concurrency: int = setting(
        "32", number(1, 100), "How many of them are deleted at a time.", advanced=True
    )
