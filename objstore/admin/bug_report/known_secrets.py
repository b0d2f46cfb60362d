"""Collects the secrets that a node's files and a command's environment hold."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import unquote

from objstore.admin.bug_report.settings import KEYMASTER_PATH, IniLine, has_plain_key, ini_files, ini_lines, read_text
from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, KEY_LINE
from objstore.proxy.middleware.auth.tempauth.users import PREFIXES as USER_LINES
from objstore.runtime.config.errors import is_secret
from objstore.runtime.disk import presence

_SECRET_NAME = re.compile(r"secret|password|passwd|token|credential|(?<!access)_key$", re.IGNORECASE)
_PASSWORD_IN_URL = re.compile(r"://[^/\s:]*:(\S+)@")
_GENERATED = re.compile(r"[0-9a-f]{32,}")
_KEY_FILES = ("*.key", "*.secrets")
_QUOTED_MAX = 80
"""A configuration error quotes this much of a line that it cannot parse."""
_WORD_MIN = 8
"""A shorter word of a value that has several is not searched for by itself."""


def known_secrets(etc: Path, environ: Mapping[str, str]) -> set[str]:
    """Returns the secrets of the files that can be read."""
    found, files = set(), [path for pattern in _KEY_FILES for path in presence.matching(etc, pattern)]
    for name, value in environ.items():
        if _SECRET_NAME.search(name.removesuffix("_FILE")):
            if name.endswith("_FILE"):
                files.append(Path(value))
            else:
                found.add(value)
    for path in (inis := ini_files(etc)):
        with suppress(OSError, ValueError):
            for line in ini_lines(read_text(path)):
                found.update(_secrets_of(line))
                named = etc / line.value.replace("%(here)s", str(path.parent))
                if line.name.endswith("_file") and _SECRET_NAME.search(line.name):
                    files.append(named)
                elif line.name == KEYMASTER_PATH and named not in inis and presence.is_file(named):
                    inis.append(named)
    for path in files:
        with suppress(OSError, ValueError):
            if presence.is_file(path):
                text = read_text(path)
                found.update(text.splitlines(), _GENERATED.findall(text))
    return {each.strip() for each in found} - {"", "true", "false"}


def _secrets_of(line: IniLine) -> Iterator[str]:
    yield from (unquote(each) for each in _PASSWORD_IN_URL.findall(line.value))
    if line.is_public or line.name.endswith("_file"):
        return
    words = line.value.split()
    if line.name.startswith(USER_LINES):
        yield from words[:1]  # The groups follow.
    elif line.name.startswith(KEY_LINE):
        yield from (word for word in words[1:2] if word != "revoked")
    elif line.name == CHOSEN_LINE:
        yield from map(unquote, words[-1:])
    elif not has_plain_key(line):
        yield from (*_with_words(line.value), line.value[:_QUOTED_MAX], line.key)
    elif is_secret(line.name) or len(line.value) >= _WORD_MIN:
        yield from _with_words(line.value)


def _with_words(value: str) -> Iterator[str]:
    yield value
    yield from (word for word in re.split(r"[\s,:]+", value) if len(word) >= _WORD_MIN)
