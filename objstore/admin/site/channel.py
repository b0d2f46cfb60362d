"""Requests to the other site, and the token that lets a cluster join another (doc/formats/site.md)."""

import base64
import json
import zlib
from contextlib import suppress
from typing import NamedTuple

from objstore.admin.site.store import SiteError
from objstore.client import site_messages
from objstore.client.site_messages import Message
from objstore.runtime.config.site import SitePairing

TOKEN_PREFIX = "objstore-site-"


class SiteUnreachable(SiteError):
    """The other site has not responded, or not as a member of this pair."""


class SiteToken(NamedTuple):
    url: str
    cluster: str
    secret: str

    def text(self) -> str:
        """The compression adds a checksum."""
        return TOKEN_PREFIX + base64.urlsafe_b64encode(zlib.compress(json.dumps(self).encode()), padded=False).decode()

    @classmethod
    def parse(cls, text: str) -> SiteToken:
        with suppress(ValueError, TypeError, zlib.error):
            if (text := text.strip()).startswith(TOKEN_PREFIX) and len(text) < 2048:
                coded = text.removeprefix(TOKEN_PREFIX)
                return cls(*map(str, json.loads(zlib.decompress(base64.urlsafe_b64decode(coded)))))
        raise SiteError("the token is incomplete or damaged; copy all that objstore site token has printed")


def call(pairing: SitePairing, message: Message, timeout_s: float = 10.0, *, verifies_tls: bool = True) -> Message:
    """Sends a request to the other site, and returns its response. Raises SiteError."""
    try:
        reply = site_messages.send(pairing, message, timeout_s, verifies_tls=verifies_tls)
    except site_messages.NoSiteReply as error:
        raise SiteUnreachable(str(error)) from None
    if "error" in reply:
        raise SiteError(f"{pairing.other_url} reports: {reply['error']}")
    return reply
