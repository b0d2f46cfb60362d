"""The users in a proxy's [filter:tempauth] section, which are read and edited in place (admin/section_file.py).

    user_<account>_<user> = <key> [group ...]
    user64_<account>_<user> = …

The second form has both names in unpadded base64. It is used for names that contain _ or other special characters.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from objstore.admin.section_file import SectionFile, editing
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.middleware.auth.tempauth.users import (
    GENERATION_LINE,
    User,
    option_for,
    parse_generations,
    parse_users,
)
from objstore.runtime.config.comments import has_comment
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.inifile import IniEntry
from objstore.runtime.disk.fs import Fs
lazy from objstore.proxy.middleware.auth.tempauth.tokens import fernet_key

TEMPAUTH = "tempauth"
_TOKEN_KEYS = "fernet_keys"


class UserError(Exception):
    """The change cannot be made. The message is one line for the operator."""


@dataclass(frozen=True, slots=True)
class NewUser:
    """A user who is about to be written to the file."""

    account: str
    name: str
    key: str
    groups: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.account}:{self.name}"

    @property
    def value(self) -> str:
        return " ".join((self.key, *self.groups))


def locked(directory: ClusterDirectory) -> AbstractContextManager[None]:
    """Returns the lock that every writer of the users' file must hold, so that concurrent edits are not lost.

    Entering it may raise LockTimeout.
    """
    return editing(directory)


class UserFile:
    """The users of one proxy configuration. Changes are written immediately."""

    def __init__(self, file: SectionFile) -> None:
        self._file = file

    @classmethod
    def open(cls, path: Path, fs: Fs) -> UserFile:
        """Opens a proxy's configuration. Raises ConfigError if it has no tempauth filter."""
        file = SectionFile.of_filter(path, TEMPAUTH, fs)
        if file is None:
            raise ConfigError([ConfigProblem(str(path), "filter:tempauth", "use", "", "use = egg:objstore#tempauth")])
        return cls(file)

    def users(self) -> list[User]:
        return [user for user, _ in self._entries()]

    def find(self, account: str, name: str) -> User:
        """Returns a user. Raises UserError if there is no such user."""
        return self._find(account, name)[0]

    def add(self, user: NewUser) -> None:
        """Adds a user. Raises UserError if the user exists or cannot be written as a line."""
        if any(known.identity == str(user) for known in self.users()):
            raise UserError(f"{user} already exists; change its key with: objstore user passwd")
        _check(user)
        last = max((entry for _, entry in self._entries()), key=lambda entry: entry.line, default=None)
        self._file.insert(option_for(user.account, user.name), user.value, last)

    def change_key(self, account: str, name: str, key: str) -> None:
        """Replaces a user's key and keeps the groups and the storage URL. Raises UserError."""
        _check(NewUser(account, name, key))
        _, entry = self._find(account, name)
        self._file.replace(entry, " ".join((key, *entry.value.split()[1:])))

    def change_groups(self, account: str, name: str, groups: tuple[str, ...]) -> None:
        """Replaces a user's groups and keeps the key and the storage URL. Raises UserError."""
        user, entry = self._find(account, name)
        _check(NewUser(account, name, user.key, groups))
        self._file.replace(entry, " ".join((user.key, *groups, *filter(None, [user.storage_url]))))

    def put(self, user: NewUser) -> None:
        """Adds a user, or replaces the line of an existing one. Raises UserError."""
        _check(user)
        if not any(known.identity == str(user) for known in self.users()):
            self.add(user)
            return
        self._file.replace(self._find(user.account, user.name)[1], user.value)

    def discard(self, account: str, name: str) -> None:
        """Removes a user if the user exists."""
        while any(known.identity == f"{account}:{name}" for known in self.users()):
            self.remove(account, name)

    def line(self, account: str, name: str) -> str | None:
        """Returns a user's key and groups as they appear in the file, or None if there is no such user."""
        return next((entry.value for user, entry in self._entries() if user.identity == f"{account}:{name}"), None)

    def remove(self, account: str, name: str) -> None:
        """Removes a user. Raises UserError if there is no such user."""
        self._file.remove(self._find(account, name)[1])

    def generation(self, identity: str) -> int:
        """Returns the number of removed users with this account:user name."""
        return self._generations().get(identity, 0)

    def retire(self, identity: str) -> None:
        """Raises the generation of a name, so that nothing which was granted to it so far applies any more."""
        option, value = GENERATION_LINE + option_for(*parse_name(identity)), str(self.generation(identity) + 1)
        if option in self._file.entries:
            self._file.replace(self._file.entries[option], value)
        else:
            self._file.insert(option, value, None)

    def put_token_key(self, key: str, *, is_first: bool, keep: int) -> None:
        """Puts a key into fernet_keys. Raises UserError.

        is_first: Put the key first, where it issues tokens. Otherwise it goes last, where it only decrypts them.
        keep: The number of keys to keep, or 0 for all.
        """
        entries = self._file.entries
        entry = entries.get(_TOKEN_KEYS)
        by_id = next((option for option in entries if option.startswith("fernet_key_")), None)
        if entry is None or by_id is not None:
            raise UserError(
                f"{self._file.path}: [{self._file.section}] has {by_id or f'no {_TOKEN_KEYS}'}: change its keys by "
                f"hand, or add the line {_TOKEN_KEYS} = KEY (32 random bytes in base64url) on every node"
            )
        if "\n" in entry.value:
            raise UserError(f"{entry.file}:{entry.line}: the value spans several lines; edit it manually")
        try:
            fernet_key(key)
        except ValueError as error:
            raise UserError(f"{_TOKEN_KEYS}: {error}") from None
        others = [known for item in entry.value.split(",") if (known := item.strip()) not in ("", key)]
        keys = [key, *others] if is_first else [*others, key]
        self._file.replace(entry, ", ".join(keys[:keep] if keep else keys))

    def _find(self, account: str, name: str) -> tuple[User, IniEntry]:
        for user, entry in self._entries():
            if user.identity == f"{account}:{name}":
                if "\n" in entry.value:
                    raise UserError(f"{entry.file}:{entry.line}: the value spans several lines; edit it manually")
                return user, entry
        known = ", ".join(user.identity for user in self.users())
        raise UserError(f"no user {account}:{name}; known users: {known or 'none'}")

    def _entries(self) -> Iterator[tuple[User, IniEntry]]:
        generations = self._generations()
        for option, entry in self._file.entries.items():
            users, _ = parse_users({option: entry.value})
            for user in users.values():
                yield user.of_generation(generations.get(user.identity, 0)), entry

    def _generations(self) -> dict[str, int]:
        return parse_generations({option: entry.value for option, entry in self._file.entries.items()})[0]


def parse_name(text: str) -> tuple[str, str]:
    """Splits ACCOUNT:USER into its two names. Raises UserError."""
    account, colon, name = text.partition(":")
    if not colon or not account or not name:
        raise UserError(f"{text!r}: expected ACCOUNT:USER")
    return account, name


def _check(user: NewUser) -> None:
    option = option_for(user.account, user.name)
    if str(user) not in parse_users({option: "key"})[0]:
        raise UserError(
            f"{user}: names may not contain commas or control characters, and an account name may not contain a colon"
        )
    if not user.key or len(user.key.split()) != 1 or user.key.strip() != user.key:
        raise UserError("a key may not be empty or contain white space")
    for group in user.groups:
        if len(group.split()) != 1 or "," in group:
            raise UserError(f"group {group!r}: a group name may not contain white space or commas")
    if has_comment(option, user.value) or parse_users({option: user.value})[1]:
        raise UserError("a # or ; could be taken for a comment there; choose another key or group")
