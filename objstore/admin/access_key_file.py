"""The access keys in a proxy's file, in the sections of the filters that know users: tempauth, and ldapauth.

What a line means, and why none is ever removed: middleware/tempauth_keys.
"""

from __future__ import annotations

from collections.abc import Iterator

from objstore.admin.section_file import SectionFile
from objstore.admin.user_file import TEMPAUTH, UserError
from objstore.cluster.directory import ClusterDirectory
from objstore.config.cluster import load_cluster
from objstore.config.errors import ConfigError, ConfigProblem
from objstore.config.inifile import Entry
from objstore.middleware.tempauth_keys import KeyPair, cluster_key, default_pair, parse_pairs
from objstore.middleware.tempauth_users import User, parse_users
from objstore.runtime.fs import Fs

LDAPAUTH = "ldapauth"


class AccessKeyFile:
    """Changes are written at once."""

    def __init__(self, tempauth: SectionFile | None, ldapauth: SectionFile | None, key: bytes) -> None:
        """One of the sections at least. key: tempauth_keys.cluster_key()."""
        self._tempauth = tempauth
        self._sections = [each for each in (tempauth, ldapauth) if each is not None]
        self._key = key

    @classmethod
    def open(cls, directory: ClusterDirectory, fs: Fs) -> AccessKeyFile:
        """Raises ConfigError, also when no filter knows users."""
        path = directory.proxy_conf
        tempauth, ldapauth = (SectionFile.of_filter(path, name, fs) for name in (TEMPAUTH, LDAPAUTH))
        if tempauth is None and ldapauth is None:
            raise ConfigError([ConfigProblem(str(path), "filter:tempauth", "use", "", "use = egg:objstore#tempauth")])
        return cls(tempauth, ldapauth, cluster_key(load_cluster(directory.etc).secrets))

    def pairs(self) -> list[KeyPair]:
        """Default ones first; without those that were revoked."""
        defaults = {pair.id: pair for pair in (default_pair(self._key, user) for user in self._users())}
        return [pair for pair in (defaults | {line.id: line for line in self.lines()}).values() if not pair.is_revoked]

    def find(self, key_id: str) -> KeyPair:
        """Raises UserError."""
        for pair in self.pairs():
            if pair.id == key_id:
                return pair
        raise UserError(f"there is no access key {key_id}; see: objstore user list-keys")

    def check_user(self, identity: str) -> None:
        """Raises UserError for who cannot be a user. Whom only a directory knows is believed to be one."""
        if not self.has_user(identity) and self._sections == [self._tempauth]:
            known = ", ".join(user.identity for user in self._users())
            raise UserError(f"no user {identity}; known users: {known or 'none'}")

    def has_user(self, identity: str) -> bool:
        """Whether somebody is a user of tempauth."""
        return any(user.identity == identity for user in self._users())

    def lines(self, identity: str = "") -> list[KeyPair]:
        """Pairs that have a line, revoked ones too. identity: only this user's."""
        return [pair for _, pair, _ in self._lines() if identity in ("", pair.identity)]

    def put(self, pair: KeyPair) -> None:
        """Have a pair, unless it was revoked before; or have it revoked. Raises UserError for one that cannot be a
        line."""
        try:
            is_whole = KeyPair.parse(pair.option, pair.value) == pair
        except ValueError as error:
            raise UserError(f"access key {pair.id!r}: {error}") from None
        if not is_whole:
            raise UserError(f"access key {pair.id!r}: it cannot be stored unchanged in the configuration file")
        lines = list(self._lines())
        for section, known, entry in lines:
            if known.id == pair.id:
                if pair.is_revoked and not known.is_revoked:
                    section.replace(entry, pair.value)
                return
        section = self._section_for(pair.identity)
        own = [entry for each, _, entry in lines if each is section]
        section.insert(f"{pair.option} = {pair.value}", own[-1] if own else None)

    def revoke_all(self, identity: str) -> None:
        """Those of a user of tempauth who is removed: whoever has the name later does not inherit them."""
        for section, pair, entry in list(self._lines()):
            if section is self._tempauth and pair.identity == identity and not pair.is_revoked:
                section.replace(entry, pair.revoked().value)

    def _section_for(self, identity: str) -> SectionFile:
        """Of the filter that knows the user. Whom tempauth does not know, the directory may: it is not asked."""
        return self._sections[0 if self.has_user(identity) else -1]

    def _users(self) -> list[User]:
        if self._tempauth is None:
            return []
        return list(parse_users({option: entry.value for option, entry in self._tempauth.entries.items()})[0].values())

    def _lines(self) -> Iterator[tuple[SectionFile, KeyPair, Entry]]:
        for section in self._sections:
            for option, entry in section.entries.items():
                for pair in parse_pairs({option: entry.value})[0].values():
                    yield section, pair, entry
