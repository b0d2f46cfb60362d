"""Changes to a cluster's users and access keys, which are journaled and take effect on all nodes (shared_edit.py).

Each method that makes a change returns messages about the nodes that did not receive it and may not catch up by
themselves. The list is empty on success.
"""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

from objstore.admin import journal
from objstore.admin.configuration.node_files import NodeFiles
from objstore.admin.users import token_keys
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.iam_users import IamUser, read_iam_users
from objstore.admin.users.lookup import read_iam_directory
from objstore.admin.users.removals import removed_users
from objstore.admin.users.shared_edit import EditOutcome, edit_everywhere
from objstore.admin.users.user_file import TEMPAUTH, NewUser, UserError, UserFile
from objstore.cluster.agent.client import is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import User, option_for
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import lock
from objstore.runtime.random_keys import random_key

_KEY_BYTES = 18


def new_key() -> str:
    """Generates a random key for a user."""
    return random_key(_KEY_BYTES)


class AnyUsers(Protocol):
    """The user operations of a local directory (LocalUsers) or of a remote cluster (RemoteUsers).

    where: The argument with which commands name the cluster.
    can_reveal_keys: Whether key() and secret() can return existing keys.
    """

    @property
    def where(self) -> str: ...

    @property
    def can_reveal_keys(self) -> bool: ...

    def all(self) -> list[User]: ...

    def access_keys(self) -> list[KeyPair]:
        """Returns the access keys, including expired ones but not revoked ones."""
        ...

    def find(self, account: str, name: str) -> User:
        """Returns a user. Raises UserError if there is no such user."""
        ...

    def key(self, account: str, name: str) -> str: ...

    def secret(self, key_id: str) -> str: ...

    def add(self, user: NewUser) -> list[str]: ...

    def change_key(self, account: str, name: str, key: str) -> list[str]:
        """Changes a user's key, which invalidates the user's tokens."""
        ...

    def change_groups(self, account: str, name: str, groups: tuple[str, ...]) -> list[str]: ...

    def remove(self, account: str, name: str) -> list[str]:
        """Removes a user and revokes all of the user's access keys."""
        ...

    def add_access_key(self, identity: str, until_s: int | None, name: str) -> tuple[KeyPair, list[str]]:
        """Creates an access key. Raises ValueError if the name is invalid.

        until_s: The expiry time in Unix seconds, or None for no expiry.
        """
        ...

    def revoke_access_key(self, key_id: str) -> list[str]: ...

    def push(self, account: str, name: str) -> list[str]:
        """Sends a user to the other nodes again."""
        ...

    def rotate_tokens(self, *, drop_old: bool) -> list[str]:
        """Switches to a new key for encrypting tokens. With drop_old, existing tokens become invalid."""
        ...


@dataclass(frozen=True, slots=True)
class LocalUsers:
    """The user operations of a local directory. `author` is recorded in the journal.

    say: Receives a note about each node that is down and will catch up by itself.
    keeps_administrator: Refuse to remove or demote the last administrator, as two would who remove each other at once.
    Every method may raise UserError, ConfigError, LockTimeout or OSError.
    """

    directory: ClusterDirectory
    author: str
    say: Callable[[str], None] = lambda note: None
    keeps_administrator: bool = False

    @property
    def where(self) -> str:
        return str(self.directory.root)

    @property
    def can_reveal_keys(self) -> bool:
        return True

    def all(self) -> list[User]:
        return self._users().users()

    def iam_users(self) -> list[IamUser]:
        """Unlike the other users, these can be read only while the cluster runs. Also raises DomainError."""
        if not lock.is_held(self.directory.run):
            raise UserError("this node is stopped")
        return read_iam_users(self.directory)

    def access_keys(self) -> list[KeyPair]:
        return self._keys().pairs()

    def find(self, account: str, name: str) -> User:
        return self._users().find(account, name)

    def key(self, account: str, name: str) -> str:
        return self.find(account, name).key

    def secret(self, key_id: str) -> str:
        return self._keys().find(key_id).secret

    def add(self, user: NewUser) -> list[str]:
        """Adds a user, who inherits no access key that a cut-off node has given to a removed user of that name."""
        iam = self._iam_directory(user.account)

        def edit() -> None:
            users = self._users()
            if users.line(user.account, user.name) is None:
                _check_not_in_iam(user, iam.without_outdated(users.generation))
                was_used = user.name in iam.retired or str(user) in removed_users(self.directory)
                if was_used and not users.generation(str(user)):
                    users.retire(str(user))
            users.add(user)
            self._keys().revoke_all(f"{user.account}:{user.name}")

        return self._edit_user(edit, user.account, user.name, "add", *group_words(user.groups))

    def change_key(self, account: str, name: str, key: str) -> list[str]:
        return self._edit_user(lambda: self._users().change_key(account, name, key), account, name, "passwd")

    def change_groups(
        self, account: str, name: str, groups: tuple[str, ...], *, expected: tuple[str, ...] | None = None
    ) -> list[str]:
        """expected: The groups that the user must still have, or None for any."""

        def edit() -> None:
            if expected is not None and set(expected) != set(self.find(account, name).groups):
                raise UserError(f"{account}:{name} has changed meanwhile, so nothing was saved; try again")
            if RESELLER_ADMIN not in groups:
                self._check_not_last(f"{account}:{name}")
            self._users().change_groups(account, name, groups)

        return self._edit_user(edit, account, name, "groups", *group_words(groups))

    def remove(self, account: str, name: str) -> list[str]:
        """Removes a user.

        In a multi-machine cluster the user need not exist here, since the file of another node may still have it.
        """

        def edit() -> None:
            self._check_not_last(f"{account}:{name}")
            self._keys().revoke_all(f"{account}:{name}")
            users = self._users()
            if not is_multi_node(self.directory):
                users.find(account, name)
            if users.line(account, name) is not None:
                users.retire(f"{account}:{name}")
            users.discard(account, name)

        return self._edit_user(edit, account, name, "remove")

    def add_access_key(self, identity: str, until_s: int | None, name: str) -> tuple[KeyPair, list[str]]:
        pair = KeyPair.make(identity, until_s, name)
        if until_s is not None and until_s <= time.time():
            raise UserError("the expiry time of an access key must be in the future")

        def edit() -> None:
            keys = self._keys()
            keys.check_user(identity)
            keys.put(pair)

        outcome = edit_everywhere(self.directory, self.author, edit)
        words = [*(["--name", name] if name else []), *(["--expires", pair.until] if pair.until else [])]
        journal.note(self.directory, self.author, "user", "add-key", identity, *words)
        return pair, self._reported(outcome, "push", identity)

    def revoke_access_key(self, key_id: str) -> list[str]:
        def edit() -> None:
            keys = self._keys()
            if keys.find(key_id).is_chosen:
                raise UserError(
                    f"the access key {key_id} was chosen at start; to replace it, restart every node with another "
                    "OBJSTORE_ACCESS_KEY or OBJSTORE_SECRET_KEY"
                )
            revoked[:] = [keys.find(key_id).revoked()]
            keys.put(revoked[0])

        revoked: list[KeyPair] = []
        outcome = edit_everywhere(self.directory, self.author, edit)
        journal.note(self.directory, self.author, "user", "revoke-key", key_id)
        return self._reported(outcome, "push", revoked[0].identity)

    def push(self, account: str, name: str) -> list[str]:
        """Makes this node's line of a user the cluster's, and sends it with the user's access keys to the other nodes.

        Raises UserError if the name has neither a user nor access keys here.
        """
        identity = f"{account}:{name}"
        is_user = self._keys().has_user(identity) or not self._keys().lines(identity)

        options = {pair.option for pair in self._keys().lines(identity)}
        names = [each for each in NodeFiles(self.directory).credentials().values if each.partition(".")[2] in options]
        names += [_entry_name(account, name)] * is_user
        outcome = edit_everywhere(self.directory, self.author, lambda: is_user and self.find(account, name), names)
        return self._reported(outcome, "push", identity)

    def rotate_tokens(self, *, drop_old: bool) -> list[str]:
        return token_keys.rotate(self.directory, self.author, drop_old=drop_old)

    def _edit_user(self, edit: Callable[[], object], account: str, name: str, action: str, *words: str) -> list[str]:
        """Changes a user's line. It is stored even if it is unchanged here, so that a command can be repeated."""
        names, is_checked = [_entry_name(account, name)], self.keeps_administrator and action in ("groups", "remove")
        outcome = edit_everywhere(self.directory, self.author, edit, names, reads_all_users=is_checked)
        journal.note(self.directory, self.author, "user", action, f"{account}:{name}", *words)
        return self._reported(outcome, "remove" if action == "remove" else "push", f"{account}:{name}")

    def _iam_directory(self, account: str) -> IamDirectory:
        """Returns an empty directory while IAM cannot be read, so that an operator can always regain access."""
        found = None
        if lock.is_held(self.directory.run):
            with suppress(DomainError, ConfigError):
                found = read_iam_directory(self.directory, account)
        return found or IamDirectory(account, account)

    def _check_not_last(self, identity: str) -> None:
        if self.keeps_administrator and [each.identity for each in self.all() if RESELLER_ADMIN in each.groups] == [
            identity
        ]:
            raise UserError(f"{identity} is the cluster's last administrator; add another one first")

    def _reported(self, outcome: EditOutcome, retry_action: str, identity: str) -> list[str]:
        for note in outcome.notes:
            self.say(note)
        return outcome.problems(f"objstore user {retry_action} --cluster {self.where} {identity}")

    def _users(self) -> UserFile:
        return UserFile.open(self.directory.proxy_conf, Fs())

    def _keys(self) -> AccessKeyFile:
        return AccessKeyFile.open(self.directory, Fs())


def _check_not_in_iam(user: NewUser, iam: IamDirectory) -> None:
    if (found := iam.users.get(user.name.lower())) is not None:
        raise UserError(
            f"the account {user.account} already has the IAM user {found.name}; choose another name, or first delete "
            "that user"
        )


def _entry_name(account: str, name: str) -> str:
    return f"{TEMPAUTH}.{option_for(account, name)}"


def group_words(groups: tuple[str, ...]) -> list[str]:
    """Returns the groups as options of `objstore user`."""
    return [word for group in groups for word in ("--group", group)] or ["--no-groups"]


def access_key_to_json(pair: KeyPair) -> dict[str, str | bool | None]:
    """Returns an access key as JSON values. The secret is omitted, because others may read what scripts store."""
    return {
        "id": pair.id,
        "user": pair.identity,
        "name": pair.name,
        "until": pair.until or None,
        "is_valid": pair.is_valid(time.time()),
    }
