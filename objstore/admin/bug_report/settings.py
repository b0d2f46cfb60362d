"""A node's ini files without their comments and secrets.

The files are read line by line and not with read_ini(), because a report is needed most when they are invalid.
"""

import functools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from objstore.admin.configuration.catalog import components, is_hidden
from objstore.admin.configuration.credentials import is_credential
from objstore.core.activity.redaction import REDACTED
from objstore.core.text_files import TextEncodingError, decoded
from objstore.runtime.config.cluster import HashSettings, PolicySettings
from objstore.runtime.config.comments import without_comment
from objstore.runtime.config.settings import boolean
from objstore.runtime.disk import presence

_FILE_BYTES_MAX = 16 << 20
_PATTERNS = ("*.conf", "*/*.conf", "*/*.conf.d/*.conf")
_SECTION = re.compile(r"\[[^]]+\]")
_OPTION = re.compile(r"(?P<key>(?:set )?[A-Za-z][\w.+/@%-]*)\s*[=:]\s*(?P<value>.*)")
KEYMASTER_PATH = "keymaster_config_path"
_PUBLIC = frozenset({"use", "pipeline", "paste.filter_factory", "paste.app_factory", KEYMASTER_PATH})
_PLAIN_KINDS = ("a whole number", "a number", "one of")
_PLAIN_KEY = re.compile(r"[a-z]+[0-9]?(_[a-z0-9]+)*")


class IniLine(NamedTuple):
    """A line that is no comment. `key` is "" for a section's header and for a line that cannot be parsed."""

    key: str
    value: str
    is_header: bool = False

    @property
    def name(self) -> str:
        return self.key.removeprefix("set ")

    @property
    def is_public(self) -> bool:
        """Whether the value may be shown. An unknown setting, such as one of a third party's filter, may not."""
        if self.is_header or self.name in _PUBLIC or self.name in _plain_keys():
            return True
        is_token = "token" in self.name and not self.name.endswith("_file")
        return self.name in _known_keys() and not is_hidden(self.name) and not is_token


def ini_files(etc: Path) -> list[Path]:
    """Omits the files of the rsync daemon, which are generated and have another syntax."""
    found = (path for pattern in _PATTERNS for path in presence.matching(etc, pattern))
    return sorted(path for path in found if presence.is_file(path) and not path.name.startswith("rsyncd"))


def read_text(path: Path) -> str:
    """Reads a file in any encoding. Raises OSError."""
    with open(path, "rb") as file:
        data = file.read(_FILE_BYTES_MAX)
    try:
        return decoded(data)
    except TextEncodingError:
        return data.decode("latin-1")


def ini_lines(text: str) -> Iterator[IniLine]:
    """Yields the lines of a file. An indented line continues a value, and counts as unparsed unless that is public."""
    previous = IniLine("", "")
    for line in text.splitlines():
        bare = line.strip()
        if not bare or bare[0] in "#;":
            continue
        if line[0] in " \t" and previous.key:
            yield (
                IniLine(previous.key, without_comment("pipeline", bare))
                if previous.name == "pipeline"
                else IniLine("", bare)
            )
            continue
        option = _OPTION.fullmatch(bare)
        previous = (
            IniLine(option["key"], without_comment(option["key"].removeprefix("set "), option["value"]))
            if option
            else IniLine("", bare, bool(_SECTION.fullmatch(bare)))
        )
        yield previous


def shown_settings(text: str) -> Iterator[str]:
    """Yields the lines of a file for the report. Users and access keys are only counted."""
    credential_count = 0
    for line in ini_lines(text):
        if line.is_public:
            yield line.value if line.is_header else f"{line.key} = {line.value}"
        elif line.name in _known_keys():
            yield f"{line.key} = {line.value and REDACTED}"
        elif is_credential(f"tempauth.{line.name}"):
            credential_count += 1
        else:
            yield f"{line.key} = {REDACTED}" if has_plain_key(line) else REDACTED
    if credential_count:
        yield f"# Users and access keys: {credential_count}"


def has_plain_key(line: IniLine) -> bool:
    """Returns whether a key is the name of a setting, and not part of a secret that was pasted on a line by itself."""
    return line.name in _known_keys() or bool(_PLAIN_KEY.fullmatch(line.name) and line.value.strip("="))


@functools.cache
def _known_keys() -> frozenset[str]:
    sections = (*components().values(), HashSettings.keys(), PolicySettings.keys())
    return frozenset(key for keys in sections for key in keys)


@functools.cache
def _plain_keys() -> frozenset[str]:
    """Returns the settings that are numbers, flags or choices, although a name such as token_life suggests a secret."""
    kinds = ((key, item.metadata["kind"]) for keys in components().values() for key, item in keys.items())
    return frozenset(key for key, kind in kinds if kind is boolean or kind.expected.startswith(_PLAIN_KINDS))
