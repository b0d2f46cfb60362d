"""MinIO's environment variables, with their _FILE forms and the file that MINIO_CONFIG_ENV_FILE names."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path

from objstore.cli.environment import minio_variables, secret, value_of
from objstore.cli.terminal import USAGE, CommandError
from objstore.runtime.disk import presence

SECRETS = Path("/run/secrets")
"""The folder in which Docker mounts secrets. MinIO looks there first for a file that a variable names."""
_ENV_FILE = "MINIO_CONFIG_ENV_FILE"
_TRUTH = dict.fromkeys("on true t 1 yes enabled".split(), True) | dict.fromkeys(
    "off false f 0 no disabled".split(), False
)
_has_comment = re.compile(r"""\s*("[^"]*"|'[^']*')\s*#|(?!\s*["']).*\s#""").match
"""Matches a value with a shell's comment: a # after the closing quotation mark, or after a space."""


class MinioVariables:
    """The variables of one start. Methods raise CommandError, whose message never has the value of a secret."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self._read = {_ENV_FILE}

    @classmethod
    def load(cls, environ: Mapping[str, str], warn: Callable[[str], None] = lambda warning: None) -> MinioVariables:
        """As in MinIO, the lines of MINIO_CONFIG_ENV_FILE override the environment, and the file may be missing.

        MinIO keeps a comment after a value as part of that value, so existing passwords may contain one.
        """
        path = _file(value_of(environ, _ENV_FILE))
        text = secret({_ENV_FILE: path}, "MINIO_CONFIG_ENV") if presence.exists(path) and os.path.getsize(path) else ""
        found = {}
        for number, line in enumerate((text or "").splitlines(), 1):
            name, has_value, value = line.strip().removeprefix("export ").partition("=")
            if name and not name.startswith("#"):
                if not has_value:
                    raise CommandError(f"{path}, line {number}: expected NAME=VALUE", code=USAGE)
                if _has_comment(value):
                    warn(
                        f"warning: {path}, line {number}: the # and the text after it are part of the value of "
                        f"{name.strip()!r:.80}, as in MinIO; put a comment on a line of its own"
                    )
                found[name.strip()] = value_of({name: value}, name)
        return cls({**environ, **found})

    def text(self, *names: str) -> str:
        """Returns the first of these variables that is set, or ""."""
        self._read |= {each for name in names for each in (name, f"{name}_FILE")}
        return next(filter(None, (value_of({name: self.exact(name)}, name) for name in names)), "")

    def exact(self, name: str) -> str:
        """Returns a variable with any quotation marks around it, since they may be part of a secret."""
        self._read |= {name, f"{name}_FILE"}
        pair = {name: self._environ.get(name, ""), f"{name}_FILE": _file(value_of(self._environ, f"{name}_FILE"))}
        return (secret(pair, name) or "").strip()

    def is_on(self, name: str, default: bool = False) -> bool:
        text = self.text(name).lower()
        if text and text not in _TRUTH:
            raise CommandError(f"{name}={text!r:.80}: expected on or off", code=USAGE)
        return _TRUTH.get(text, default)

    def suffixes(self, name: str) -> list[str]:
        """Returns "" if a variable is set, and "_ID" for each variable NAME_ID, with which MinIO names instances."""
        names = (each.removesuffix("_FILE") for each in minio_variables(self._environ))
        return sorted({each.removeprefix(name) for each in names if each == name or each.startswith(f"{name}_")})

    def unread(self) -> list[str]:
        return [name for name in minio_variables(self._environ) if name not in self._read]


def _file(path: str) -> str:
    return str(SECRETS / path) if path and presence.is_file(SECRETS / path) else path
