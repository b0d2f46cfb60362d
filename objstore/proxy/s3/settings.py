"""The settings of [filter:s3api]. A setting that Swift also has uses Swift's name."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Literal, Self

from objstore.http.client.service_url import parse_url
from objstore.proxy.s3.minio_behaviour import MINIO_DEFAULTS, MinioBehaviour
from objstore.runtime.config.settings import (
    SettingProblem,
    Settings,
    SettingType,
    boolean,
    number,
    plain_names,
    plain_text,
    setting,
    text,
)

_is_domain = re.compile(r"(?:[a-z0-9][a-z0-9-]{0,62}\.){0,20}[a-z][a-z0-9-]{0,62}").fullmatch
_is_origin = re.compile(r"[\x21-\x7e]{1,1024}").fullmatch


def parse_domains(value: str) -> tuple[str, ...]:
    """Returns the domains in a list, in lower case and without a wildcard label. Raises ValueError."""
    domains = tuple(word.removeprefix("*.").strip(".") for word in value.lower().replace(",", " ").split())
    for domain in domains:
        if not _is_domain(domain):
            raise ValueError(
                f"{domain[:80]!r}: expected a domain such as sites.example.org, without a scheme or a port"
            )
    return domains


def _origins(value: str) -> tuple[str, ...]:
    origins = tuple(word.rstrip("/") for word in value.replace(",", " ").split())
    if not all(map(_is_origin, origins)):
        raise ValueError("")
    return origins


def _urls_or_boolean(value: str) -> bool | Literal["urls"]:
    return "urls" if value.lower() == "urls" else bool(boolean.parse(value))


def _issuers(value: str) -> tuple[str, ...]:
    found = tuple(value.replace(",", " ").split())
    for issuer in found:
        url = parse_url(issuer)
        if "?" in issuer or (url.scheme != "https" and url.host not in ("localhost", "127.0.0.1", "::1")):
            raise ValueError("an issuer has no query, and uses https unless it is on this machine")
    return found


@dataclass(frozen=True)
class S3Settings(Settings):
    enabled: bool = setting(
        "yes", boolean, "Whether to serve the S3 API. If off, its requests get no special handling."
    )
    storage_domain: tuple[str, ...] = setting(
        "localhost",
        plain_names,
        "Domains for virtual-hosted addressing. With s3.example.com, the host photos.s3.example.com is the bucket "
        "photos.",
    )
    website_domain: tuple[str, ...] = setting(
        "s3-website.localhost",
        SettingType(parse_domains, "domain names separated by commas", is_plain=True),
        "Domains for the websites of buckets. With sites.example.org, the host blog.sites.example.org serves the "
        "bucket blog, and the host sites.example.org serves the bucket of that name. The APIs are not available on "
        "these hosts. An empty value disables websites.",
    )
    location: str = setting("us-east-1", plain_text, "The region that is reported for all buckets.")
    check_region: bool = setting(
        "no",
        boolean,
        "Whether to refuse requests that are signed for a region other than `location`. ListBuckets, CreateBucket and "
        "GetBucketLocation may still be signed for us-east-1, as for AWS's global endpoint.",
    )
    allow_signature_v2: bool | Literal["urls"] = setting(
        "urls",
        SettingType(_urls_or_boolean, "urls, yes or no", is_plain=True),
        "Where to accept signature version 2, which covers less of a request than version 4. urls: only in forms and "
        "presigned URLs of objects, which boto3 and aws sign this way in us-east-1. yes: also in the Authorization "
        "header. no: nowhere.",
    )
    allowable_clock_skew: int = setting(
        "900", number(1), "The maximum difference between a client's clock and the server's, in seconds."
    )
    aws_bucket_defaults: bool = setting(
        "no",
        boolean,
        "Whether new buckets get AWS's defaults: public access is blocked and ACLs are disabled (BucketOwnerEnforced). "
        "Most tools that set ACLs expect them to be enabled.",
    )
    minio_defaults: bool = setting(
        "no",
        boolean,
        "Whether to use MinIO's defaults where they differ from AWS's: "
        + ", ".join(f"{key} = {value}" if value else f"an empty {key}" for key, value in MINIO_DEFAULTS.items())
        + ". A key that is set keeps its value. `objstore server` turns this on.",
    )
    default_cors_origins: tuple[str, ...] = setting(
        "",
        SettingType(_origins, "origins such as https://*.example.com, separated by commas", is_plain=True),
        "The origins whose pages may send any S3 request, except to a bucket that has CORS rules; * for all. Requests "
        "still need their signatures. Browsers may send cookies from origins that match another entry than *, and "
        "with `minio_defaults` also in signed requests.",
    )
    ignore_public_acls: bool = setting(
        "no",
        boolean,
        "Whether new buckets get IgnorePublicAcls in their public access block, so that only a bucket policy makes "
        "their objects public.",
    )
    refuse_existing_bucket: bool = setting(
        "no",
        boolean,
        "Whether CreateBucket fails with BucketAlreadyOwnedByYou in us-east-1 too, as it does in other regions.",
        advanced=True,
    )
    allow_sse_c_over_http: bool = setting(
        "no",
        boolean,
        "Whether to accept customer-provided encryption keys (SSE-C) over plain HTTP from other machines. They are "
        "always accepted over HTTPS and from loopback addresses.",
    )
    openid_issuers: tuple[str, ...] = setting(
        "",
        SettingType(_issuers, "URLs separated by commas"),
        "The OpenID Connect issuers that accounts may trust for AssumeRoleWithWebIdentity, such as "
        "https://login.example.com/realms/main. The proxy fetches signing keys from these issuers only.",
    )
    openid_ca_file: str = setting(
        "", text, "A PEM file with the certificate authorities of `openid_issuers`. The default is the system's."
    )
    min_segment_size: int = setting(
        "5242880",
        number(1),
        "The minimum size in bytes of every part of a multipart upload except the last.",
        advanced=True,
    )
    max_upload_part_num: int = setting(
        "10000", number(1, 10000), "The maximum number of parts in a multipart upload.", advanced=True
    )
    max_parts_listing: int = setting(
        "1000", number(1, 10000), "The maximum number of parts in one ListParts response.", advanced=True
    )
    max_bucket_listing: int = setting(
        "1000", number(1, 10000), "The maximum number of keys in one page of a bucket listing.", advanced=True
    )
    max_multi_delete_objects: int = setting(
        "1000", number(1), "The maximum number of keys in one DeleteObjects request.", advanced=True
    )
    multi_delete_concurrency: int = setting(
        "128", number(1, 1000), "How many keys of a DeleteObjects request are deleted concurrently.", advanced=True
    )

    @cached_property
    def minio(self) -> MinioBehaviour:
        return MinioBehaviour(self.minio_defaults)

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        found = super().from_pairs(pairs, ignore=ignore)
        return super().from_pairs({**MINIO_DEFAULTS, **pairs}, ignore=ignore) if found[0].minio_defaults else found

    def problems(self) -> Iterator[SettingProblem]:
        for domain in self.storage_domain:
            if domain.lower().strip(".") in self.website_domain:
                yield SettingProblem("website_domain", domain, "a domain that is not also a storage_domain")
