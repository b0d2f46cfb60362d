"""The access keys in a proxy's configuration, which are stored in the sections of tempauth and ldapauth.

proxy/middleware/auth/tempauth/access_keys.py describes the line format and explains why lines are never removed.
"""

from collections.abc import Iterator, Sequence

from objstore.admin.section_file import SectionFile
from objstore.admin.users.user_file import TEMPAUTH, UserError
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair, cluster_key, default_pair, parse_pairs
from objstore.proxy.middleware.auth.tempauth.users import User, parse_users
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.inifile import IniEntry
from objstore.runtime.config.site import SiteFile
from objstore.runtime.disk.fs import Fs

LDAPAUTH = "ldapauth"


class AccessKeyFile:
    """An editor for the access keys. Changes are written immediately."""

    def __init__(
        self, tempauth: SectionFile | None, ldapauth: SectionFile | None, key: bytes, foreign_keys: Sequence[bytes]
    ) -> None:
        """Requires at least one of the two sections. The keys are the cluster_key() of this site and of others."""
        self._tempauth = tempauth
        self._sections = [each for each in (tempauth, ldapauth) if each is not None]
        self._keys = key, *foreign_keys

    @classmethod
    def open(cls, directory: ClusterDirectory, fs: Fs) -> AccessKeyFile:
        """Opens the proxy's configuration. Raises ConfigError if it is unusable or has neither filter."""
        path = directory.proxy_conf
        tempauth, ldapauth = (SectionFile.of_filter(path, name, fs) for name in (TEMPAUTH, LDAPAUTH))
        if tempauth is None and ldapauth is None:
            raise ConfigError([ConfigProblem(str(path), "filter:tempauth", "use", "", "use = egg:objstore#tempauth")])
        foreign_keys = SiteFile(directory.etc).current().foreign_keys("users")
        return cls(tempauth, ldapauth, cluster_key(load_cluster(directory.etc).secrets), foreign_keys)

    def pairs(self) -> list[KeyPair]:
        """Returns the access keys that are not revoked, with the default keys first."""
        users = self._users()
        defaults = {pair.id: pair for pair in (default_pair(key, user) for key in self._keys for user in users)}
        return [pair for pair in (defaults | {line.id: line for line in self.lines()}).values() if not pair.is_revoked]

    def find(self, key_id: str) -> KeyPair:
        """Returns the access key with this ID. Raises UserError if there is none."""
        for pair in self.pairs():
            if pair.id == key_id:
                return pair
        raise UserError(f"there is no access key {key_id}; see: objstore user list-keys")

    def check_user(self, identity: str) -> None:
        """Raises UserError if the user cannot exist. With ldapauth, any name is assumed to be a directory user."""
        if not self.has_user(identity) and not self.has_ldap:
            known = ", ".join(self.user_names())
            raise UserError(f"no user {identity}; known users: {known or 'none'}")

    def has_user(self, identity: str) -> bool:
        """Returns whether tempauth has this user."""
        return identity in self.user_names()

    def user_names(self) -> list[str]:
        """Returns the users of tempauth as account:user."""
        return [user.identity for user in self._users()]

    @property
    def has_ldap(self) -> bool:
        return self._sections != [self._tempauth]

    def lines(self, identity: str = "") -> list[KeyPair]:
        """Returns the access keys that have a line in the file, including revoked ones, optionally for one user
        only."""
        return [pair for _, pair, _ in self._lines() if identity in ("", pair.identity)]

    def put(self, pair: KeyPair) -> None:
        """Adds an access key or records its revocation. A revoked key stays revoked, and a chosen key replaces the
        previous chosen key.

        Raises UserError if the key cannot be written as a line.
        """
        try:
            is_whole = KeyPair.parse(pair.option, pair.value) == pair
        except ValueError as error:
            raise UserError(f"access key {pair.id!r}: {error}") from None
        if not is_whole:
            raise UserError(f"access key {pair.id!r}: it cannot be stored unchanged in the configuration file")
        lines = list(self._lines())
        for section, known, entry in lines:
            if known.is_chosen and pair.is_chosen:
                section.replace(entry, pair.value)
                return
            if known.id == pair.id and not known.is_chosen and not pair.is_chosen:
                if pair.is_revoked and not known.is_revoked:
                    section.replace(entry, pair.value)
                return
        section = self._section_for(pair.identity)
        own = [entry for each, _, entry in lines if each is section]
        section.insert(pair.option, pair.value, own[-1] if own else None)

    def revoke_all(self, identity: str) -> None:
        """Revokes the keys of a tempauth user who is being removed, so that a later user of that name does not inherit
        them."""
        for section, pair, entry in list(self._lines()):
            if section is self._tempauth and pair.identity == identity and not (pair.is_revoked or pair.is_chosen):
                section.replace(entry, pair.revoked().value)
        for section, pair, entry in list(self._lines()):
            if pair.identity == identity and pair.is_chosen:
                section.remove(entry)

    def _section_for(self, identity: str) -> SectionFile:
        """Returns the section for the user's keys.

        A user whom tempauth lacks is assigned to ldapauth without an LDAP query.
        """
        return self._sections[0 if self.has_user(identity) else -1]

    def _users(self) -> list[User]:
        if self._tempauth is None:
            return []
        return list(parse_users({option: entry.value for option, entry in self._tempauth.entries.items()})[0].values())

    def _lines(self) -> Iterator[tuple[SectionFile, KeyPair, IniEntry]]:
        for section in self._sections:
            for option, entry in section.entries.items():
                for pair in parse_pairs({option: entry.value})[0].values():
                    yield section, pair, entry
