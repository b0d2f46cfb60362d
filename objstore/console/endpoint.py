"""The address of the Swift API for the pages: either a configured one, or the page's own host with the proxy's port."""

import re
from dataclasses import dataclass
from functools import partial

from objstore.core.errors import BadRequest
from objstore.runtime.config.settings import SettingType

_HOST = re.compile(r"(?P<name>[A-Za-z0-9](?:[A-Za-z0-9._-]{0,252})|\[[0-9A-Fa-f:.]{2,45}\])(?::[0-9]{1,5})?")
"""The host becomes part of a Content-Security-Policy header, so it must contain no character that ends a token
there."""
_URL = re.compile(rf"https?://{_HOST.pattern}/?")
_PAGE_URL = re.compile(rf"https?://{_HOST.pattern}(/(?!\.\.?(/|$))[A-Za-z0-9._~-]+){{0,16}}/?")
"""The path becomes part of the front page's markup."""


@dataclass(frozen=True, slots=True)
class Endpoint:
    """The configured address, or "" if there is none, and the proxy's scheme and port."""

    configured: str
    scheme: str
    port: int

    def url_for_host(self, host: str) -> str:
        """Returns the API's URL, without a path, for a page that was requested with this Host header. Raises
        BadRequest."""
        if self.configured:
            return self.configured
        found = _HOST.fullmatch(host)
        if found is None:
            raise BadRequest("Host: expected the name or address of this server")
        return f"{self.scheme}://{found['name']}:{self.port}"


def _url(pattern: re.Pattern[str], text: str) -> str:
    if text and not pattern.fullmatch(text):
        raise ValueError("")
    return text.rstrip("/")


url = SettingType(partial(_url, _URL), "an http:// or https:// URL with a host and an optional port")
page_url = SettingType(
    partial(_url, _PAGE_URL), "an http:// or https:// URL with an optional path of letters, digits and . _ ~ -"
)
