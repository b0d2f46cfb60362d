"""Configuration errors. One ConfigError carries every problem that was found."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from objstore.runtime.config.settings import SettingProblem

SECRET_WORDS = ("key", "secret", "password", "hash_path", "user_", "user64_", "credential")
_USER_IN_URL = re.compile(r"://[^/\s]*@")
UNKNOWN = "a known setting"
"""The `expected` text of a problem about an unknown key."""
EX_CONFIG = 78
"""The exit code of a command that cannot start with its configuration (sysexits.h)."""


@dataclass(frozen=True, slots=True)
class ConfigProblem:
    """One problem and its location. `section` or `key` is '' if the problem concerns the whole file or section."""

    file: str
    section: str
    key: str
    value: str
    expected: str
    hint: str = ""

    def __str__(self) -> str:
        """Returns one line. A value that may be a secret is hidden, and values are quoted so that none can forge a
        line."""
        where = f"{self.file}:" + (f" [{self.section}]" if self.section else "")
        what = f" {self.key} = {self._shown_value()!r}:" if self.key else ""
        hint = f" ({self.hint})" if self.hint else ""
        return f"{where}{what} expected {self.expected}{hint}"

    def _shown_value(self) -> str:
        is_hidden = is_secret(self.key) or (self.expected == UNKNOWN and holds_secrets(self.section))
        return "***" if (is_hidden and self.value) or _USER_IN_URL.search(self.value) else self.value


class ConfigError(Exception):
    """The configuration cannot be used. `problems` is never empty.

    is_temporary: A service that the configuration names is not available yet, so a later attempt may succeed.
    """

    def __init__(self, problems: Iterable[ConfigProblem], *, is_temporary: bool = False) -> None:
        self.problems = tuple(problems)
        self.is_temporary = is_temporary
        assert self.problems, "a ConfigError says what is wrong"
        super().__init__("\n".join(map(str, self.problems)))


def is_secret(key: str) -> bool:
    """Returns whether a key's value must be hidden, as for keys, passwords and tempauth users."""
    name = key.lower()
    return any(word in name for word in SECRET_WORDS) and not name.endswith(("key_file", "active_root_secret_id"))


def holds_secrets(section: str) -> bool:
    """Returns whether a misspelt key in a section may hold a secret, as in authentication and keymaster sections."""
    return "auth" in section or "keymaster" in section


def with_location(problems: Iterable[SettingProblem], file: str, section: str) -> list[ConfigProblem]:
    """Adds the file and the section to the problems of one section."""
    return [
        ConfigProblem(file, section, problem.key, problem.value, problem.expected, problem.hint) for problem in problems
    ]
