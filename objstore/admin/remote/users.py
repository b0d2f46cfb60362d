"""The users and access keys of a remote cluster, through its console's API. LocalUsers is the local equivalent."""

from dataclasses import dataclass, field, replace
from datetime import datetime

from objstore.admin.remote.client import ConsoleClient, texts
from objstore.admin.users.iam_users import IamUser
from objstore.admin.users.user_file import NewUser, UserError
from objstore.cluster.strict_json import Fields
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import User

_LIST_MAX = 1_000_000
_NOT_SHOWN = (
    "keys and secrets are shown remotely only when they are created; run this command on a node with its directory, "
    "or create a new key"
)


@dataclass(frozen=True, slots=True)
class RemoteUsers:
    """The user operations of a remote cluster. Every method may raise UserError or the errors of ConsoleClient."""

    console: ConsoleClient
    _new_secrets: dict[str, str] = field(default_factory=dict, init=False, repr=False)
    """The secrets of the default access keys of the users that add() has created, by ID."""

    @property
    def where(self) -> str:
        return self.console.address

    @property
    def can_reveal_keys(self) -> bool:
        return False

    def all(self) -> list[User]:
        """Returns all users, without their keys."""
        return self.console.request(
            lambda response: list(map(_user, response.objects("users", _LIST_MAX))), "GET", "users"
        )

    def iam_users(self) -> list[IamUser]:
        return self.console.request(
            lambda response: list(map(_iam_user, response.objects("users", _LIST_MAX))), "GET", "iam-users"
        )

    def access_keys(self) -> list[KeyPair]:
        """Returns all access keys, without their secrets."""
        return self.console.request(
            lambda response: list(map(_pair, response.objects("access_keys", _LIST_MAX))), "GET", "users"
        )

    def find(self, account: str, name: str) -> User:
        known = {user.identity: user for user in self.all()}
        if f"{account}:{name}" not in known:
            raise UserError(f"no user {account}:{name}; known users: {', '.join(known) or 'none'}")
        return known[f"{account}:{name}"]

    def key(self, account: str, name: str) -> str:
        raise UserError(f"{account}:{name}: {_NOT_SHOWN}")

    def secret(self, key_id: str) -> str:
        if key_id not in self._new_secrets:
            raise UserError(f"{key_id}: {_NOT_SHOWN}")
        return self._new_secrets[key_id]

    def add(self, user: NewUser) -> list[str]:
        def created(response: Fields) -> list[str]:
            self._new_secrets[response.text("access_key")] = response.text("secret_key")
            return texts(response, "notes")

        fields = {"user": str(user), "groups": list(user.groups), "key": user.key}
        return self.console.request(created, "POST", "users", fields=fields)

    def change_key(self, account: str, name: str, key: str) -> list[str]:
        return self._changed("POST", "users", f"{account}:{name}", key=key)

    def change_groups(self, account: str, name: str, groups: tuple[str, ...]) -> list[str]:
        return self._changed("PUT", "users", f"{account}:{name}", groups=list(groups))

    def remove(self, account: str, name: str) -> list[str]:
        return self._changed("DELETE", "users", f"{account}:{name}")

    def add_access_key(self, identity: str, until_s: int | None, name: str) -> tuple[KeyPair, list[str]]:
        wanted = KeyPair.make(identity, until_s, name)  # This also validates the name.
        fields = {"user": identity, "name": name, "expires": until_s}
        return self.console.request(
            lambda created: (
                replace(wanted, id=created.text("id"), secret=created.text("secret")),
                texts(created, "notes"),
            ),
            "POST",
            "access-keys",
            fields=fields,
        )

    def revoke_access_key(self, key_id: str) -> list[str]:
        return self._changed("DELETE", "access-keys", key_id)

    def push(self, account: str, name: str) -> list[str]:
        return self._changed("POST", "user-pushes", user=f"{account}:{name}")

    def rotate_tokens(self, *, drop_old: bool) -> list[str]:
        return self._changed("POST", "token-keys", drop_old=drop_old)

    def _changed(self, method: str, *path: str, **fields: object) -> list[str]:
        return self.console.request(lambda response: texts(response, "notes"), method, *path, fields=fields or None)


def _user(fields: Fields) -> User:
    account, _, name = fields.text("user").partition(":")
    return User(account, name, "", tuple(texts(fields, "groups")), None, "")


def _iam_user(fields: Fields) -> IamUser:
    groups, policies, keys = (texts(fields, name) for name in ("groups", "policies", "access_keys"))
    account, user, minio_name, stands_for = map(fields.text, ("account", "user", "minio_name", "stands_for"))
    return IamUser(account, user, minio_name, groups, policies, keys, fields.truth("is_disabled"), stands_for)


def _pair(fields: Fields) -> KeyPair:
    until = fields.text("until") if fields.plain().get("until") is not None else ""
    until_s = int(datetime.fromisoformat(until).timestamp()) if until else None
    return KeyPair(fields.text("id"), fields.text("user"), "-", until_s, fields.text("name"))
