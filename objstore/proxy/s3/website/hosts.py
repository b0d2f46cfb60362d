"""Decides whether a host name belongs to a website or to the APIs. The module is pure.

Only the operator's settings decide this. If a bucket's name could, any user could capture the host of the APIs by
creating a bucket with that name (doc/decisions/0038-website-hosts.md).
"""

from collections.abc import Collection
from typing import NamedTuple

from objstore.proxy.s3.protocol.target import bucket_of_host


class HostRoute(NamedTuple):
    """bucket is None for a host that names no bucket."""

    bucket: str | None
    is_website: bool = False


def route_of_host(host: str, storage_domains: Collection[str], website_domains: Collection[str]) -> HostRoute:
    """Returns the meaning of a Host header. The longest matching domain decides. All domains are in lower case.

    BUCKET.DOMAIN is the website of BUCKET, and a website domain itself is the website of the bucket with that name.
    """
    name = host.partition(":")[0].lower().removesuffix(".")
    website = _longest_match(name, website_domains)
    if len(website) <= len(_longest_match(name, storage_domains)):
        return HostRoute(bucket_of_host(host, storage_domains))
    return HostRoute(name.removesuffix(f".{website}"), is_website=True)


def website_host(bucket: str, website_domains: Collection[str]) -> str:
    """Returns the host name of a bucket's website. There must be at least one domain."""
    return bucket if bucket in website_domains else f"{bucket}.{next(iter(website_domains))}"


def _longest_match(name: str, domains: Collection[str]) -> str:
    return max((domain for domain in domains if f".{name}".endswith(f".{domain}")), key=len, default="")
