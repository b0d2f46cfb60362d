"""Removes known secrets, and whatever looks like one, from the text of a bug report. This module does no I/O.

Every rule examines the original text, so that one replacement cannot hide a secret from another rule.
"""

import json
import re
from collections.abc import Iterable, Iterator
from itertools import pairwise
from urllib.parse import quote, quote_plus

from objstore.cluster.log_search.lines import LogLine, escaped
from objstore.core.activity.redaction import REDACTED, redacted_target

_SECRET_MIN = 4
"""A shorter secret is not searched for, because the replacements would reveal it."""
_WHOLE_WORD_BELOW = 8
"""A shorter secret is replaced only where it is not part of a longer word."""
_ACCESS_LOGGER = "objstore.access"
_ACCESS = re.compile(
    r"(\S+) \S+ \S+ ([A-Z]+ \S+) HTTP/[0-9.]+ ([0-9]{3}) \S+ \S+ \S+ (\S+ \S+) \S+ (\S+) \S+ ([0-9.]+) (\S+) .*"
)
"""The default access log line. The groups are the client, request, status, sizes, ID, duration and source."""
_VALUE = r"""(\\?"[^"]*"|'[^']*'|[^\s"']+)"""
_NAME = r"(?:secret|passw(?:or)?d|token|signature|credential|(?:secret|access|auth|api|url|sync)[_-]?key(?:-2)?)s?"
_PLACES = tuple(
    re.compile(pattern, re.IGNORECASE)
    for pattern in (
        r"(-----BEGIN [A-Z ]*PRIVATE KEY-----.*)",
        r"""://([^\s"]{0,1024})@""",  # A password can contain a slash or another @.
        r"""://[^\s/?#"']+[/?#](?!v[0-9.]+/?(?:[\s"']|$))([^\s"']+)""",  # A webhook's path is often its only secret.
        r"""\b(?:authorization|cookie)\\?["']?\s*[=:]\s*(.+)""",
        r"""\b(?:Bearer|Basic) ([^\s"']{8,})""",
        rf"""{_NAME}\\?["']?\s*[=:]\s*{_VALUE}""",
        rf"--[\w-]{{0,64}}(?:{_NAME}|key) {_VALUE}",
        r"(?:_z?f?tk|\bSTS_|\bobjstore-join-|\bgAAAA|\beyJ)([\w.%=+/-]{6,})",
    )
)
"""The places and the forms of secrets. The only group of each pattern is replaced."""
_PARAMETER = re.compile(r"""[?&]([^\s=&?"']+)=([^\s&]+)""")
_BASE64 = re.compile(r"[A-Za-z0-9+/_-]{32,}")
_BASE64_CHANGES = 0.4
"""In random base64, 62 % of the characters differ in kind from their neighbour. In paths and names, few do."""
_LONG_WORD = re.compile(r"[A-Za-z0-9]{20,}")
_NAME_LETTERS_MAX = 39
"""Names such as TooManyRequestsException have no digits, and are shorter than a generated key without any."""
_TRANSACTION = re.compile(r"tx[0-9a-f]{21}")

_Span = tuple[int, int]


class Redactor:
    def __init__(self, secrets: Iterable[str]) -> None:
        self._secrets = {form for each in secrets if len(each) >= _SECRET_MIN for form in _spellings(each)}

    def text(self, text: str) -> str:
        """Redacts one line, and makes it printable."""
        pieces, shown_from = [], -1
        for start, end in sorted((*self._known_spans(text), *_placed_spans(text), *_random_spans(text))):
            if start > shown_from:
                pieces += [text[max(shown_from, 0) : start], REDACTED]
            shown_from = max(shown_from, end)
        return escaped("".join(pieces) + text[max(shown_from, 0) :])

    def _known_spans(self, text: str) -> Iterator[_Span]:
        for secret in self._secrets:
            if secret in text:
                form = "(?<![A-Za-z]){}(?![A-Za-z])" if len(secret) < _WHOLE_WORD_BELOW else "{}"
                yield from (found.span() for found in re.finditer(form.format(re.escape(secret)), text))


def without_client_text(line: LogLine) -> LogLine:
    """Drops the tokens, headers and referrer from an access log line, and all of it if it has another template."""
    if found := _ACCESS.fullmatch(line.message):
        return line._replace(message=" ".join(found.groups()))
    return line._replace(message=REDACTED) if line.logger == _ACCESS_LOGGER else line


def _spellings(secret: str) -> set[str]:
    quoted = (encode(secret, safe, errors="replace") for encode in (quote, quote_plus) for safe in ("", "/"))
    return {secret, escaped(secret), repr(secret)[1:-1], json.dumps(secret)[1:-1], *quoted}


def _placed_spans(text: str) -> Iterator[_Span]:
    yield from (found.span(1) for place in _PLACES for found in place.finditer(text))
    for found in _PARAMETER.finditer(text):
        if redacted_target(query := f"?{found[1]}={found[2]}") != query:
            yield found.span(2)


def _random_spans(text: str) -> Iterator[_Span]:
    """Finds generated keys in base64, base32 or hex. That includes hashes, which have the same form."""
    for word in _LONG_WORD.finditer(text):
        if not (_TRANSACTION.fullmatch(word[0]) or (word[0].isalpha() and len(word[0]) <= _NAME_LETTERS_MAX)):
            yield word.span()
    for run in _BASE64.finditer(text):
        kinds = [(each.isdigit(), each.isupper()) for each in run[0]]
        changes = sum(left != right for left, right in pairwise(kinds))
        if not run[0].islower() and changes >= _BASE64_CHANGES * len(kinds):
            yield run.span()
