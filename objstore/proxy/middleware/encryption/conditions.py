"""Conditional requests for encrypted objects. Object servers cannot read the ETag, so they compare MACs instead.

For each tag in If-Match and If-None-Match, the filter adds its MAC under every key that the object might use.
X-Backend-Etag-Is-At names the header that holds the object's own MAC. An unencrypted object lacks that header and is
compared by its ETag. If-Range accepts only one tag, so the filter evaluates it itself when the response arrives.

See doc/formats/encryption.md. Source: tests/vectors/wire/footers.
"""

from collections.abc import Sequence

from objstore.core.errors import BadRequest
from objstore.core.http.conditional import entity_tags, parse_http_date
from objstore.core.http.headers import environ_key
from objstore.core.wire.object_read import ETAG_IS_AT
from objstore.http.wsgi.environ import Environ
from objstore.proxy.middleware.encryption.encrypt import etag_mac
from objstore.proxy.middleware.encryption.headers import ETAG_MAC

_IF_NONE_MATCH = "HTTP_IF_NONE_MATCH"
_CONDITIONS = ("HTTP_IF_MATCH", _IF_NONE_MATCH)
_IF_RANGE = "HTTP_IF_RANGE"
_ETAG_IS_AT = environ_key(ETAG_IS_AT)
HEADER_BYTES_MAX = 8192
"""The maximum size of a header that a storage server accepts."""


def is_conditional(environ: Environ) -> bool:
    return "HTTP_IF_MATCH" in environ or _IF_NONE_MATCH in environ or _IF_RANGE in environ


def with_macs(environ: Environ, object_keys: Sequence[bytes]) -> Environ:
    """Returns the environ with conditions that object servers can evaluate, and without an If-Range that has a tag.

    Raises BadRequest if the tags and their MACs do not fit in a header.
    """
    found = dict(environ)
    is_about_etag = False
    for key in _CONDITIONS:
        value = environ.get(key)
        if value is None:
            continue
        tags = entity_tags(value, weakly=key == _IF_NONE_MATCH)
        listed: list[str] = []
        for tag in tags:
            if tag == "*" or tag.startswith("W/"):
                listed.append(tag)
                continue
            is_about_etag = True
            listed += (f'"{name}"' for name in (tag, *(etag_mac(object_key, tag) for object_key in object_keys)))
        found[key] = ", ".join(listed)
        if len(found[key]) > HEADER_BYTES_MAX:
            raise BadRequest(f"The condition has too many entity tags ({len(tags)}). Send fewer.")
    if is_about_etag:
        at = environ.get(_ETAG_IS_AT)
        found[_ETAG_IS_AT] = f"{at},{ETAG_MAC}" if at else ETAG_MAC
    if range_tag(environ) is not None:
        del found[_IF_RANGE]
    return found


def range_tag(environ: Environ) -> str | None:
    """Returns the ETag that the object must have for Range to apply, or None if If-Range is absent or a date."""
    value = environ.get(_IF_RANGE)
    if value is None or "HTTP_RANGE" not in environ:
        return None
    text = value.strip()
    if not text.startswith(('"', "W/")) and parse_http_date(text) is not None:
        return None
    tags = entity_tags(text)
    return tags[0] if len(tags) == 1 else text


def without_range(environ: Environ) -> Environ:
    """Returns the request for the whole object."""
    return {key: value for key, value in environ.items() if key not in ("HTTP_RANGE", _IF_RANGE)}
