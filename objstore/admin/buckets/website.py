"""A bucket's website configuration through the S3 API, as the value of `objstore bucket set --website`.

A value is None, or has the keys index, error and redirect. A value that was read also has rules and url.
"""

from typing import Any
from urllib.parse import urlsplit

from objstore.client.s3 import S3Client, S3Refused
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.website.configuration import URL_HEADER, WebsiteConfiguration, WebsiteRedirect

Website = dict[str, Any] | None
INDEX = "index.html"
_SUBRESOURCE = {"website": ""}
_ABSENT = "NoSuchWebsiteConfiguration"


def parse_website(text: str) -> Website:
    """Parses INDEX[,ERROR], a URL to redirect to, on or off. Raises ValueError."""
    text = text.strip()
    if text.lower() in ("off", "no", "false", "none"):
        return None
    if "://" in text:
        value = {"index": None, "error": None, "redirect": text.rstrip("/")}
    else:
        index, _, error = (INDEX if text.lower() in ("on", "yes", "true") else text).partition(",")
        value = {"index": index.strip(), "error": error.strip() or None, "redirect": None}
    try:
        WebsiteConfiguration.parse(_configuration(value, None).render())
    except S3Error as error:
        raise ValueError(f"expected INDEX[,ERROR], a URL or off: {error.message}") from None
    return value


def read_website(s3: S3Client, bucket: str) -> Website:
    """Raises ClientError."""
    site, url = _current(s3, bucket)
    if site is None:
        return None
    target = site.redirect_all
    redirect = target and (f"{target.protocol}://{target.host}" if target.protocol else target.host)
    return {"index": site.index, "error": site.error_key, "redirect": redirect, "rules": len(site.rules), "url": url}


def write_website(s3: S3Client, bucket: str, value: Website) -> None:
    """Changes the configuration. New documents keep the existing routing rules. Raises ClientError."""
    if value is None:
        s3.request("DELETE", bucket, _SUBRESOURCE)
        return

    def changed(body: bytes | None) -> bytes:
        return _configuration(value, WebsiteConfiguration.parse(body) if body else None).render()

    s3.edit(bucket, "website", changed, absent=_ABSENT)


def describe_website(value: Website) -> str:
    if value is None:
        return "off"
    labels = {"index": "index", "error": "error document", "redirect": "redirects to", "rules": "routing rules:"}
    details = ", ".join(f"{label} {value[key]}" for key, label in labels.items() if value[key])
    return f"{value['url'] or 'not served'} ({details})"


def _configuration(value: dict[str, Any], current: WebsiteConfiguration | None) -> WebsiteConfiguration:
    if value["redirect"] is None:
        return WebsiteConfiguration(value["index"], value["error"], current.rules if current else ())
    url = urlsplit(value["redirect"])
    if url.query or url.fragment:
        raise ValueError("the URL of a redirect cannot have a query or a fragment")
    return WebsiteConfiguration(redirect_all=WebsiteRedirect(url.netloc + url.path, url.scheme))


def _current(s3: S3Client, bucket: str) -> tuple[WebsiteConfiguration | None, str | None]:
    """Returns the bucket's configuration and the URL of its website."""
    try:
        response = s3.request("GET", bucket, _SUBRESOURCE)
    except S3Refused as error:
        if error.code != _ABSENT:
            raise
        return None, None
    return WebsiteConfiguration.parse(response.body), response.headers.get(URL_HEADER)
