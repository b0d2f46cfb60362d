"""A bucket's CORS rules, which determine the cross-origin requests that browsers may send. The module is pure.

The first matching rule applies. The rules are stored as JSON, under the element names of S3's document:

    [{"AllowedOrigin": ["https://*.example.com"], "AllowedMethod": ["GET"], "ExposeHeader": ["ETag"]}]

Source: docs.aws.amazon.com/AmazonS3/latest/userguide/ManageCorsUsing.html
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from objstore.core.errors import BadRequest
from objstore.proxy.authz.policy.wildcards import matches

METHODS = ("GET", "PUT", "HEAD", "POST", "DELETE")
RULES_MAX = 100
REQUESTED_HEADERS_MAX = 256
"""The most header names in one preflight request. A request can have 160 headers and 90 items of metadata."""
_LISTS = ("AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader")
_EXPOSED = (
    "Accept-Ranges", "Content-Disposition", "Content-Encoding", "Content-Range", "Date", "ETag", "Location",
    "x-amz-bucket-region", "x-amz-delete-marker", "x-amz-request-id", "x-amz-version-id", "*",
)  # fmt: skip
"""The star exposes all headers, but browsers ignore it in a request with credentials."""
_IS_NAME = re.compile(r"[!#$%&'*+\-.^_`|~0-9A-Za-z]{1,256}").fullmatch
_IS_ORIGIN = re.compile(r"[\x21-\x7e]{1,1024}").fullmatch


@dataclass(frozen=True, slots=True)
class CorsRule:
    origins: tuple[str, ...]
    methods: tuple[str, ...]
    headers: tuple[str, ...] = ()
    exposed: tuple[str, ...] = ()
    max_age_s: int | None = None
    id: str | None = None

    @classmethod
    def of(cls, lists: Mapping[str, Sequence[str]], max_age: str | None, id: str | None) -> CorsRule:
        """Builds a rule from lists that are keyed by S3's element names.

        Raises BadRequest for a value that is meaningless or could not be sent in a header.
        """
        origins, methods, headers, exposed = (tuple(lists.get(name, ())) for name in _LISTS)
        if not origins or not methods:
            raise BadRequest("Every CORS rule must have an AllowedOrigin and an AllowedMethod.")
        for method in methods:
            if method not in METHODS:
                raise BadRequest(f"AllowedMethod {method[:32]!r} is not one of {', '.join(METHODS)}.")
        for text, is_good, name in (
            *((origin, _IS_ORIGIN, "AllowedOrigin") for origin in origins),
            *((header, _IS_NAME, "AllowedHeader") for header in headers),
            *((header, _IS_NAME, "ExposeHeader") for header in exposed),
        ):
            if not is_good(text) or text.count("*") > (name != "ExposeHeader"):
                raise BadRequest(
                    f"{name} {text[:64]!r} is not valid. It must not be empty or contain special characters. "
                    "AllowedOrigin and AllowedHeader can contain one '*', and ExposeHeader none."
                )
        if max_age is not None and not (max_age.isascii() and max_age.isdigit() and len(max_age) < 10):
            raise BadRequest("MaxAgeSeconds must be a whole number.")
        if id is not None and len(id) > 255:
            raise BadRequest("The ID of a rule can have at most 255 characters.")
        return cls(origins, methods, headers, exposed, None if max_age is None else int(max_age), id)

    def fits(self, origin: str, method: str, headers: Sequence[str] = ()) -> bool:
        """Returns whether the rule allows this origin, this method and these request header names."""
        return (
            method in self.methods
            and any(matches(pattern, origin) for pattern in self.origins)
            and (not headers or self._allows_headers(headers))
        )

    def _allows_headers(self, headers: Sequence[str]) -> bool:
        """The patterns are grouped by the text before their star, so that no name is compared with each of them."""
        exact: set[str] = set()
        suffixes: dict[str, set[str]] = {}
        for pattern in set(self.headers):
            prefix, star, suffix = pattern.lower().partition("*")
            if star:
                suffixes.setdefault(prefix, set()).add(suffix)
            else:
                exact.add(prefix)
        endings = {prefix: tuple(each) for prefix, each in suffixes.items()}
        lengths = set(map(len, endings))
        return all(
            name in exact or any(name.endswith(endings.get(name[:length], ()), length) for length in lengths)
            for name in set(map(str.lower, headers))
        )

    def response_headers(self, origin: str, headers: Sequence[str] = ()) -> dict[str, str]:
        """Returns the CORS response headers, with lower-case names.

        They allow no browser credentials, because only a signature identifies an S3 client.
        """
        found = {
            "access-control-allow-origin": "*" if "*" in self.origins else origin,
            "access-control-allow-methods": ", ".join(self.methods),
            "vary": "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
        }
        if headers:
            found["access-control-allow-headers"] = ", ".join(name.lower() for name in headers)
        if self.exposed:
            found["access-control-expose-headers"] = ", ".join(self.exposed)
        if self.max_age_s is not None:
            found["access-control-max-age"] = str(self.max_age_s)
        return found

    @property
    def content(self) -> dict[str, object]:
        """The rule's fields under S3's element names, without those that are not set."""
        fields: dict[str, object] = {"ID": self.id}
        fields.update(zip(_LISTS, (self.origins, self.methods, self.headers, self.exposed), strict=True))
        fields["MaxAgeSeconds"] = self.max_age_s
        return {name: value for name, value in fields.items() if value not in (None, ())}


@dataclass(frozen=True, slots=True)
class CorsRules:
    rules: tuple[CorsRule, ...] = field(default=())

    def rule_for(self, origin: str, method: str, headers: Sequence[str] = ()) -> CorsRule | None:
        return next((rule for rule in self.rules if rule.fits(origin, method, headers)), None)

    def dump(self) -> str:
        return json.dumps([rule.content for rule in self.rules], separators=(",", ":"))


def default_headers(origins: Sequence[str], origin: str, method: str, headers: Sequence[str] = ()) -> dict[str, str]:
    """Returns the CORS response headers where no bucket has rules, which are none unless `origins` allows the request.

    Credentials are allowed only for an origin that the operator has named. Otherwise any page could use the cookies
    of a gateway in front of the store.
    """
    if method not in METHODS or not _IS_ORIGIN(origin):
        return {}
    matching = [pattern for pattern in origins if matches(pattern, origin)]
    if not matching:
        return {}
    is_named = any(pattern.rpartition("://")[2].partition(":")[0].strip("*.") for pattern in matching)
    found = CorsRule((origin if is_named else "*",), METHODS, exposed=_EXPOSED).response_headers(origin, headers)
    return found | {"access-control-allow-credentials": "true"} if is_named else found


@lru_cache(maxsize=256)
def stored_rules(text: str) -> CorsRules:
    """Parses the result of dump(). A malformed text yields no rules."""
    try:
        return CorsRules(tuple(_stored_rule(each) for each in json.loads(text)))
    except ValueError, TypeError, AttributeError, BadRequest:
        return CorsRules()


def _stored_rule(content: Mapping[str, object]) -> CorsRule:
    lists = {name: tuple(map(str, value)) for name in _LISTS if isinstance(value := content.get(name), list)}
    max_age, id = content.get("MaxAgeSeconds"), content.get("ID")
    return CorsRule.of(lists, None if max_age is None else str(max_age), None if id is None else str(id))


def names_in(header: str) -> list[str] | None:
    """Returns the names in Access-Control-Request-Headers, or None if there are too many or one is invalid."""
    names = [name.strip() for name in header.split(",") if name.strip()]
    return names if len(names) <= REQUESTED_HEADERS_MAX and all(_IS_NAME(name) for name in names) else None
