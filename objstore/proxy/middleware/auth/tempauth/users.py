"""The users of tempauth as the ini file declares them, and their reloading while the server runs.

    user_<account>_<user> = <key> [group ...] [storage_url]
    user64_<account in base64>_<user in base64> = ...       without padding; for names with spaces or underscores
    generation_user_<account>_<user> = <number>             how many users of that name have been removed

A word that contains :// is the storage URL. The groups .admin, .reseller_admin and .reseller_reader grant permissions,
and so do .read:BUCKET and .write:BUCKET (proxy/authz/bucket_grants.py). The generation keeps the grants and the tokens
of a removed user from a later one of that name (proxy/authz/namesakes.py).
"""

import base64
import binascii
import hashlib
import hmac
import logging
import os
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from objstore.proxy.authz.bucket_grants import with_account
from objstore.proxy.authz.namesakes import generation_groups, generation_name
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.config.settings import SettingProblem
from objstore.runtime.disk import presence

PREFIXES = ("user_", "user64_")
GENERATION_LINE = "generation_"
ADMIN = ".admin"
_EXPECTED = "<key> [group ...] [storage_url]"
_GENERATION_DIGITS_MAX = 8
CHECK_INTERVAL_S = 1.0


@dataclass(frozen=True, slots=True)
class User:
    """A user of an account.

    binding: The value that the user's tokens must carry. It changes with the key but does not reveal it.
    generation: The number of earlier users of this name.
    """

    account: str
    name: str
    key: str
    groups: tuple[str, ...]
    storage_url: str | None
    binding: str
    generation: int = 0

    @property
    def identity(self) -> str:
        return f"{self.account}:{self.name}"

    @property
    def is_admin(self) -> bool:
        return ADMIN in self.groups

    def granted(self, prefixes: Collection[str]) -> str:
        """Returns all of the user's groups, separated by commas.

        These are the account, account:user, the configured groups and, for an admin, the storage account that it owns
        under each reseller prefix. With an empty prefix the account name is also a storage account, so only admins are
        in that group. Rights in named buckets apply to the storage account under the first prefix, as in the S3 API.
        """
        own = next(iter(prefixes), "") + self.account
        groups = [self.account, self.identity, *(with_account(group, own) for group in self.groups if group != ADMIN)]
        if not self.is_admin and "" in prefixes:
            groups.remove(self.account)
        if self.is_admin:
            owned = [prefix + self.account for prefix in prefixes]
            if self.storage_url:
                owned.append(self.storage_url.rstrip("/").rpartition("/")[2])
            groups += [account for account in owned if account not in groups]
        return ",".join([*groups, *generation_groups(self.identity, self.generation)])

    def of_generation(self, generation: int) -> User:
        binding = _binding(generation_name(self.identity, generation), self.key)
        return replace(self, generation=generation, binding=binding)


class UserStore(Protocol):
    """A source of users other than the ini file, such as an LDAP directory."""

    def find(self, identity: str, *, fresh: bool = False) -> User | None:
        """Returns a user by account:user, without its key. The result may be cached unless `fresh`. Raises
        UserDirectoryUnavailable."""

    def verify_key(self, user: User, key: str) -> bool:
        """Returns whether a key is the user's. Raises UserDirectoryUnavailable."""


def parse_users(pairs: Mapping[str, str]) -> tuple[dict[str, User], list[SettingProblem]]:
    """Returns the users by identity, and the problems of invalid user lines. Other options are skipped."""
    users: dict[str, User] = {}
    generations, problems = parse_generations(pairs)
    for option, value in pairs.items():
        if not option.startswith(PREFIXES):
            continue
        try:
            user = _user(option, value)
        except ValueError as error:
            # The value contains a key, so it is never shown.
            problems.append(SettingProblem(option, "***", _EXPECTED, str(error)))
        else:
            users[user.identity] = user.of_generation(generations.get(user.identity, 0))
    return users, problems


def parse_generations(pairs: Mapping[str, str]) -> tuple[dict[str, int], list[SettingProblem]]:
    """Returns the generations by identity, and the problems of their lines. Other options are skipped."""
    found: dict[str, int] = {}
    problems: list[SettingProblem] = []
    for option, value in pairs.items():
        if not option.startswith(GENERATION_LINE):
            continue
        try:
            identity = ":".join(_names(option.removeprefix(GENERATION_LINE)))
            if not (value.isascii() and value.isdigit() and len(value) <= _GENERATION_DIGITS_MAX):
                raise ValueError("it is not such a number")
        except ValueError as error:
            problems.append(SettingProblem(option, value, "the number of removed users of that name", str(error)))
        else:
            found[identity] = max(int(value), found.get(identity, 0))
    return found, problems


def _user(option: str, value: str) -> User:
    account, name = _names(option)
    key, *words = value.split() or [""]
    if not key:
        raise ValueError("the key is missing")
    urls = [word for word in words if "://" in word]
    groups = tuple(word for word in words if "://" not in word)
    if _may_be_in_comment(key, groups):
        raise ValueError("a right follows a # or ;, so put a space before a comment, or the rights first")
    return User(account, name, key, groups, urls[0] if urls else None, binding="")


def _binding(name: str, key: str) -> str:
    return hmac.new(key.encode(), f"objstore token of {name}".encode(), hashlib.sha256).hexdigest()[:32]


def _may_be_in_comment(key: str, groups: Sequence[str]) -> bool:
    """Returns whether a right may be part of a comment without a space, as in `KEY; was .admin` or `a;was .admin`."""
    is_in_doubt = False
    for group in groups:
        if group.startswith(".") and is_in_doubt:
            return True
        is_in_doubt |= "#" in group or ";" in group or (key.endswith(("#", ";")) and not group.startswith("."))
    return False


def _names(option: str) -> tuple[str, str]:
    kind, _, rest = option.partition("_")
    account, _, name = rest.partition("_")
    if kind == "user64":
        account, name = _unbase64(account), _unbase64(name)
    if not account or not name:
        raise ValueError("the option must name an account and a user: user_<account>_<user>")
    if any(character in account + name for character in ",\n\r\0") or ":" in account:
        raise ValueError(
            "account and user names must not contain commas or control characters, and account names must not contain "
            "colons"
        )
    return account, name


def _unbase64(text: str) -> str:
    try:
        return base64.b64decode(text.replace("-", "+"), validate=True, padded=False).decode("utf-8")
    except binascii.Error, UnicodeError:
        raise ValueError("user64_ requires both names as base64-encoded UTF-8") from None


def option_for(account: str, name: str) -> str:
    """Returns the option name that declares a user: user_ if the names allow it, and otherwise user64_."""
    if account.isalnum() and account.isascii() and name.replace("_", "").isalnum() and name.isascii():
        return f"user_{account}_{name}"
    encoded = (base64.b64encode(part.encode(), padded=False).decode() for part in (account, name))
    return "user64_" + "_".join(encoded)


FileFingerprint = tuple[tuple[int, int, int], ...]


class SectionSource:
    """The location of a section in an ini file or a conf.d directory, from which it is reloaded after a change.

    section: The section's name. It is found by its content, because PasteDeploy does not pass it to a factory.
    seen: The signature() of the file from which the filter's options came, or None if the file has changed since.
    """

    def __init__(self, path: Path, section: str, seen: FileFingerprint | None) -> None:
        self.path = path
        self.section = section
        self.seen = seen

    @classmethod
    def find(cls, file: str, local_conf: Mapping[str, str], filter_name: str = "tempauth") -> SectionSource | None:
        """Finds the section that uses the filter: the one with these options, or else the only one.

        Returns None if there is no such file or section. The options can differ from the file, because a restarted
        worker gets the options that its supervisor read, possibly long ago.
        """
        if not file:
            return None
        try:
            seen = _signature(Path(file))
            ini = read_ini(Path(file))
        except ConfigError, OSError:
            return None
        sections = {name: ini.pairs(name) for name in ini.sections}
        using = {name: pairs for name, pairs in sections.items() if pairs.get("use", "").endswith(f"#{filter_name}")}
        for name, pairs in using.items():
            if all(pairs.get(key) == value for key, value in local_conf.items()):
                own = ini.entries(name).keys() - ini.defaults.keys() - {"use"}
                return cls(Path(file), name, seen if own <= local_conf.keys() else None)
        return cls(Path(file), next(iter(using)), None) if len(using) == 1 else None

    def signature(self) -> FileFingerprint:
        """Returns a value that changes whenever one of the files changes. Raises OSError."""
        return _signature(self.path)

    def pairs(self) -> dict[str, str]:
        """Reads the section's options. Raises ConfigError, or LookupError if the section no longer exists."""
        ini: IniFile = read_ini(self.path)
        if self.section not in ini.sections:
            raise LookupError(f"no section [{self.section}]")
        return ini.pairs(self.section)


def _signature(path: Path) -> FileFingerprint:
    files = presence.matching(path, "*.conf") if presence.is_dir(path) else [path]
    return tuple((status.st_mtime_ns, status.st_size, status.st_ino) for status in map(os.stat, files))


class LiveSection:
    """A section that is reloaded when its file changes. The file is checked on demand, normally once a second.

    If the file is unreadable or invalid, the last valid options stay in effect and the reason is logged once.
    """

    def __init__(
        self,
        source: SectionSource | None,
        apply: Callable[[Mapping[str, str]], None],
        *,
        now: Callable[[], float],
        logger: logging.Logger,
    ) -> None:
        """apply: Called with the new options. It raises ConfigError if they are invalid."""
        self._source = source
        self._apply = apply
        self._now = now
        self._logger = logger
        self._seen = None if source is None else source.seen
        self._checked = float("-inf") if self._seen is None else now()

    def refresh(self, *, at_once: bool = False) -> bool:
        """Returns whether the file had changed. With `at_once`, it is checked even if the last check was recent."""
        now = self._now()
        if self._source is None or (not at_once and 0 <= now - self._checked < CHECK_INTERVAL_S):
            return False
        self._checked = now
        signature = self._signature()
        if signature is None or signature == self._seen:
            return False
        self._seen = signature
        try:
            self._apply(self._source.pairs())
        except (ConfigError, LookupError, OSError) as error:
            self._logger.error(
                "file=%s section=%s: the changed file is invalid, keeping the previous users: %s",
                self._source.path,
                self._source.section,
                error,
            )
        else:
            self._logger.info("file=%s section=%s: users reloaded", self._source.path, self._source.section)
        return True

    def _signature(self) -> FileFingerprint | None:
        if self._source is None:
            return None
        try:
            return self._source.signature()
        except OSError:
            return None
