"""A bucket's website configuration, its redirect rules and its XML document. The module is pure.

The document is also the stored form. Source: docs.aws.amazon.com/AmazonS3/latest/API/API_PutBucketWebsite.html.
"""

import re
from dataclasses import dataclass
from urllib.parse import quote
from xml.etree.ElementTree import Element

from objstore.http.s3_documents import Content, document
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.target import KEY_BYTES_MAX

RULES_MAX = 50
"""The same limit as in S3."""
URL_HEADER = "x-objstore-website-url"
"""A response header of GetBucketWebsite. Clients could otherwise only guess the address from AWS's naming scheme."""
_ROOT = "WebsiteConfiguration"
_REDIRECT_CODES = ("301", "302", "303", "304", "305", "307", "308")
_is_error_code = re.compile(r"[45][0-9][0-9]").fullmatch
_is_host = re.compile(r"[A-Za-z0-9\[][!-~]{0,1023}").fullmatch
"""S3 also accepts a port and a path after the host name."""
_PATH_CHARACTERS = "/!$&'()*,;=:@"


@dataclass(frozen=True, slots=True)
class WebsiteRedirect:
    """The target of a redirect. A field that is None keeps the corresponding part of the request."""

    host: str | None = None
    protocol: str | None = None
    code: str | None = None
    key_prefix: str | None = None
    key: str | None = None

    def location(self, scheme: str, host: str, key: str, query: str, matched_prefix: str = "") -> str:
        """Returns the URL for a request. `key` is text, and `query` is encoded as it was received."""
        # Single-page applications redirect to a fragment, as in `#!/`, so a replacement may contain ? and #.
        replacement = quote(self.key or self.key_prefix or "", safe=f"{_PATH_CHARACTERS}?#")
        if self.key is not None:
            key = ""
        elif self.key_prefix is not None:
            key = key.removeprefix(matched_prefix)
        url = f"{self.protocol or scheme}://{self.host or host}/{replacement}{quote(key, safe=_PATH_CHARACTERS)}"
        return f"{url}{'&' if '?' in url else '?'}{query}" if query else url


@dataclass(frozen=True, slots=True)
class RoutingRule:
    """A redirect with its condition. A rule with an error code applies only after the read has failed."""

    redirect: WebsiteRedirect
    key_prefix: str | None = None
    error_code: str | None = None


@dataclass(frozen=True, slots=True)
class WebsiteConfiguration:
    """Either redirect_all or index is set. `index` is appended to keys that are empty or end with a slash."""

    index: str | None = None
    error_key: str | None = None
    rules: tuple[RoutingRule, ...] = ()
    redirect_all: WebsiteRedirect | None = None

    def rule_for(self, key: str, error_status: int | None = None) -> RoutingRule | None:
        """Returns the first rule for a key, either before its object is read or after the read has failed."""
        if self.redirect_all is not None:
            return RoutingRule(self.redirect_all)
        code = None if error_status is None else str(error_status)
        return next(
            (rule for rule in self.rules if rule.error_code == code and key.startswith(rule.key_prefix or "")), None
        )

    @classmethod
    def parse(cls, body: bytes) -> WebsiteConfiguration:
        """Parses and validates a document. Raises S3Error."""
        found = {child.tag: child for child in parsed(body, _ROOT)}
        if "RedirectAllRequestsTo" in found:
            if len(found) > 1:
                raise invalid_argument(
                    "RedirectAllRequestsTo",
                    None,
                    "RedirectAllRequestsTo cannot be combined with other website settings.",
                )
            redirect = _redirect(_texts(found["RedirectAllRequestsTo"]))
            if redirect.host is None:
                raise S3Error("MalformedXML", "RedirectAllRequestsTo must have a HostName.")
            return cls(redirect_all=redirect)
        index = _texts(found.get("IndexDocument")).get("Suffix", "").strip()
        if not index or "/" in index:
            raise invalid_argument(
                "IndexDocument",
                index,
                f"The IndexDocument's Suffix must be a name without a slash, not {index[:80]!r}.",
            )
        error_key = _texts(found.get("ErrorDocument")).get("Key", "").strip()
        if "ErrorDocument" in found and not error_key:
            raise invalid_argument("ErrorDocument", None, "The ErrorDocument must have a Key.")
        return cls(index, error_key or None, _rules(found["RoutingRules"]) if "RoutingRules" in found else ())

    def render(self) -> bytes:
        if self.redirect_all is not None:
            return document(_ROOT, [("RedirectAllRequestsTo", _shown_redirect(self.redirect_all))])
        content = _present(
            IndexDocument=_present(Suffix=self.index),
            ErrorDocument=_present(Key=self.error_key) or None,
            RoutingRules=[("RoutingRule", _shown_rule(rule)) for rule in self.rules] or None,
        )
        return document(_ROOT, content)


def _rules(element: Element) -> tuple[RoutingRule, ...]:
    if len(element) > RULES_MAX:
        raise S3Error("InvalidRequest", f"A website can have at most {RULES_MAX} routing rules, not {len(element)}.")
    return tuple(_rule(child) for child in element)


def _rule(element: Element) -> RoutingRule:
    condition = _texts(element.find("Condition"))
    names = ("HostName", "Protocol", "HttpRedirectCode", "ReplaceKeyPrefixWith", "ReplaceKeyWith")
    redirect = _redirect(_texts(element.find("Redirect")))
    if redirect == WebsiteRedirect():
        raise S3Error("MalformedXML", f"A RoutingRule must have a Redirect with one of {', '.join(names)}.")
    code = condition.get("HttpErrorCodeReturnedEquals", "").strip() or None
    if code is not None and not _is_error_code(code):
        raise S3Error("InvalidRequest", f"HttpErrorCodeReturnedEquals must be from 400 to 599, not {code[:80]!r}.")
    return RoutingRule(redirect, condition.get("KeyPrefixEquals"), code)


def _redirect(texts: dict[str, str]) -> WebsiteRedirect:
    host, protocol, code = (
        texts.get(name, "").strip() or None for name in ("HostName", "Protocol", "HttpRedirectCode")
    )
    if host is not None and (not _is_host(host) or "://" in host):
        raise S3Error("InvalidRequest", f"HostName must be a host name in ASCII, without a scheme, not {host[:80]!r}.")
    if protocol not in (None, "http", "https"):
        raise S3Error("InvalidRequest", f"Protocol must be http or https, not {str(protocol)[:80]!r}.")
    if code not in (None, *_REDIRECT_CODES):
        raise S3Error("InvalidRequest", f"HttpRedirectCode must be one of {', '.join(_REDIRECT_CODES)}.")
    if "ReplaceKeyPrefixWith" in texts and "ReplaceKeyWith" in texts:
        raise S3Error("InvalidRequest", "A Redirect can have ReplaceKeyPrefixWith or ReplaceKeyWith, but not both.")
    return WebsiteRedirect(host, protocol, code, texts.get("ReplaceKeyPrefixWith"), texts.get("ReplaceKeyWith"))


def _texts(parent: Element | None) -> dict[str, str]:
    found = {} if parent is None else {child.tag: child.text or "" for child in parent}
    for name, text in found.items():
        if len(text.encode()) > KEY_BYTES_MAX:
            raise invalid_argument(name, text, f"{name} is longer than {KEY_BYTES_MAX} bytes.")
    return found


def _shown_rule(rule: RoutingRule) -> Content:
    condition = _present(HttpErrorCodeReturnedEquals=rule.error_code, KeyPrefixEquals=rule.key_prefix)
    return _present(Condition=condition or None, Redirect=_shown_redirect(rule.redirect))


def _shown_redirect(redirect: WebsiteRedirect) -> Content:
    return _present(
        HostName=redirect.host,
        HttpRedirectCode=redirect.code,
        Protocol=redirect.protocol,
        ReplaceKeyPrefixWith=redirect.key_prefix,
        ReplaceKeyWith=redirect.key,
    )


def _present(**elements: Content | None) -> list[tuple[str, Content]]:
    return [(name, content) for name, content in elements.items() if content is not None]
