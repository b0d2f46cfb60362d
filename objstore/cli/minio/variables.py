"""MinIO's environment variables, with their _FILE forms and the file that MINIO_CONFIG_ENV_FILE names."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path

from objstore.cli.environment import file_text, minio_variables, refuse_comment, secret, value_of
from objstore.cli.terminal import USAGE, CommandError
from objstore.runtime.disk import presence

SECRETS = Path("/run/secrets")
"""The folder in which Docker mounts secrets. MinIO looks there first for a file that a variable names."""
_ENV_FILE = "MINIO_CONFIG_ENV_FILE"
_TRUTH = dict.fromkeys("on true t 1 yes enabled".split(), True) | dict.fromkeys(
    "off false f 0 no disabled".split(), False
)
_before_comment = re.compile(r"""\s*("[^"]*"|'[^']*')(?=\s*#)|(?!\s*["']).*?(?=\s#)""").match
"""Matches the value in front of a shell's comment: a # after the closing quotation mark, or after a space."""
_is_secret = re.compile(r"MINIO_(.+_)?(PASSWORD|PASSWD|SECRET|SECRET_KEY|TOKEN)(_.+)?(?<!_FILE)").fullmatch


class MinioVariables:
    """The variables of one start. Methods raise CommandError, whose message never has the value of a secret."""

    def __init__(self, environ: Mapping[str, str], places: Mapping[str, str] = frozendict()) -> None:
        """places: The file and the line of each variable that comes from a file."""
        self._environ = environ
        self._places = places
        self._read = {_ENV_FILE}

    @classmethod
    def load(cls, environ: Mapping[str, str], warn: Callable[[str], None] = lambda warning: None) -> MinioVariables:
        """As in MinIO, the lines of MINIO_CONFIG_ENV_FILE override the environment, and the file may be missing.

        A comment after a value is ignored. MinIO keeps it as part of the value, so an existing secret may contain one.
        """
        path = _file(value_of(environ, _ENV_FILE))
        text = file_text(path, f"{_ENV_FILE} names {path}") if presence.exists(path) else ""
        if path and not presence.exists(path):
            warn(f"warning: {_ENV_FILE} names {path}, which does not exist")
        found, places = {}, {}
        for number, line in enumerate(text.split("\n"), 1):
            name, has_value, value = line.strip().removeprefix("export ").partition("=")
            if name and not name.startswith("#"):
                if not has_value:
                    raise CommandError(f"{path}, line {number}: expected NAME=VALUE", code=USAGE)
                name = name.strip()
                places[name] = f"{path}, line {number}"
                found[name] = _value_in_file(places[name], name, value, warn)
        return cls({**environ, **found}, places)

    def text(self, *names: str) -> str:
        """Returns the first of these variables that is set, or ""."""
        self._read |= {each for name in names for each in (name, f"{name}_FILE")}
        return next(filter(None, (value_of({name: self.exact(name)}, name) for name in names)), "")

    def exact(self, name: str) -> str:
        """Returns a variable with any quotation marks around it, since they may be part of a secret."""
        self._read |= {name, f"{name}_FILE"}
        pair = {name: self._environ.get(name, ""), f"{name}_FILE": _file(value_of(self._environ, f"{name}_FILE"))}
        value = (secret(pair, name) or "").strip()
        try:
            if not _is_secret(name):
                refuse_comment(value)
        except ValueError as error:
            raise CommandError(f"{self._places.get(name, name)}: {error}", code=USAGE) from None
        return value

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


def _value_in_file(place: str, name: str, text: str, warn: Callable[[str], None]) -> str:
    if before := _before_comment(text):
        if _is_secret(name):
            warn(
                f"warning: {place}: the # and the text after it are part of the value of {name!r:.80}, as in MinIO; "
                "put a comment on a line of its own"
            )
        else:
            text = before[0]
    return value_of({name: text}, name)


def _file(path: str) -> str:
    return str(SECRETS / path) if path and presence.is_usable_file(SECRETS / path) else path
