"""The options of [filter:tempauth], and the prefixes, required groups and token keys derived from them."""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar, Self

from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, KEY_LINE, KeyPair, parse_pairs
from objstore.proxy.middleware.auth.tempauth.tokens import fernet_key
from objstore.proxy.middleware.auth.tempauth.users import (
    GENERATION_LINE,
    PREFIXES,
    User,
    parse_generations,
    parse_users,
)
from objstore.runtime.config.settings import (
    SettingProblem,
    Settings,
    SettingType,
    boolean,
    choice,
    number,
    setting,
    text,
)

KEY_PREFIX = "fernet_key_"
_REQUIRE_GROUP = "_require_group"


def _reseller_prefixes(value: str) -> tuple[str, ...]:
    """Parses 'AUTH, SERVICE_' as ('AUTH_', 'SERVICE_'). A quoted '' is the empty prefix, and duplicates are dropped."""
    found: list[str] = []
    for item in value.split(",") if value.strip() else [""]:
        name = item.strip().strip("'\"").rstrip("_")
        prefix = f"{name}_" if name else ""
        if prefix not in found:
            found.append(prefix)
    return tuple(found)


def _fernet_keys(value: str) -> tuple[bytes, ...]:
    return tuple(fernet_key(item.strip()) for item in value.split(",") if item.strip())


reseller_prefixes = SettingType(_reseller_prefixes, "prefixes separated by commas")
_keys = SettingType(_fernet_keys, "Fernet keys (32 bytes in base64url) separated by commas")


@dataclass(frozen=True)
class TempauthSettings(Settings):
    """Define each user as user_<account>_<user> = <key> [group ...] [storage_url], or with user64_ and both names in
    base64. S3 access keys are access_key_<ID> lines, which `objstore user` writes, and the owner_key line, which
    `objstore up` writes. A generation_ line counts the removed users of a name, and must stay. To require a group for
    a single prefix, set <PREFIX>_require_group = <group>."""

    WILDCARDS: ClassVar[tuple[str, ...]] = (*PREFIXES, GENERATION_LINE, KEY_PREFIX, KEY_LINE, CHOSEN_LINE)

    reseller_prefix: tuple[str, ...] = setting(
        "AUTH",
        reseller_prefixes,
        "Account prefixes. An account name starts with one of these and an underscore. Tokens start with the first.",
    )
    require_group: str = setting(
        "",
        text,
        "A group that the user of X-Auth-Token or X-Service-Token must be in. It applies to prefixes without "
        "their own <PREFIX>_require_group.",
    )
    auth_prefix: str = setting("/auth/", text, "The path prefix of login requests, which go to <auth_prefix>v1.0.")
    token_life: int = setting("86400", number(60), "Seconds for which a token is valid.")
    fernet_keys: tuple[bytes, ...] = setting(
        "",
        _keys,
        "Token encryption keys. The first key encrypts new tokens, and all keys are accepted. To rotate, add a new "
        "key at the front, and remove the last key later. If empty, a key is derived from the hash secrets in "
        "swift.conf.",
    )
    active_fernet_key_id: str = setting(
        "", text, "As in Swift, the id of the fernet_key_<id> option that encrypts new tokens.", advanced=True
    )
    accept_unbound_tokens: bool = setting(
        "false",
        boolean,
        "Accept Fernet tokens that a Swift proxy issued with the same keys. Such tokens stay valid when the user's "
        "key changes.",
        advanced=True,
    )
    storage_url_scheme: str = setting(
        "default",
        choice("default", "http", "https"),
        "The scheme of X-Storage-Url. With default, the scheme of the request is used.",
    )
    allow_overrides: bool = setting(
        "true", boolean, "Allow earlier filters, such as tempurl, to authorize a request.", advanced=True
    )

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        rules = {
            key: value
            for key, value in pairs.items()
            if key.endswith(_REQUIRE_GROUP) and not key.startswith((*PREFIXES, GENERATION_LINE))
        }
        rest = {key: value for key, value in pairs.items() if key not in rules}
        settings, problems = super().from_pairs(rest, ignore=ignore)
        settings = dataclasses.replace(settings, extra={**settings.extra, **rules})
        problems += parse_users(settings.extra)[1] + parse_pairs(settings.extra)[1]
        problems += _key_problems(settings) + _rule_problems(settings, rules)
        return settings, problems

    def users(self) -> dict[str, User]:
        return parse_users(self.extra)[0]

    def generations(self) -> dict[str, int]:
        return parse_generations(self.extra)[0]

    def access_keys(self) -> dict[str, KeyPair]:
        """Returns the access keys that have a line in the section, by id, including revoked keys."""
        return parse_pairs(self.extra)[0]

    def required_group(self, prefix: str) -> str:
        """Returns the group that accounts under a prefix require, or ''."""
        return self.extra.get(prefix.rstrip("_") + _REQUIRE_GROUP, self.require_group).strip()

    def sealing_keys(self) -> list[bytes]:
        """Returns the configured token keys, if any. The first key encrypts new tokens."""
        by_id = {
            key[len(KEY_PREFIX) :]: value.strip() for key, value in self.extra.items() if key.startswith(KEY_PREFIX)
        }
        first = [by_id.pop(self.active_fernet_key_id)] if self.active_fernet_key_id in by_id else []
        keys = [*map(fernet_key, first), *self.fernet_keys, *map(fernet_key, by_id.values())]
        return list(dict.fromkeys(keys))


def _key_problems(settings: TempauthSettings) -> list[SettingProblem]:
    found = []
    for option, value in settings.extra.items():
        if option.startswith(KEY_PREFIX):
            try:
                fernet_key(value.strip())
            except ValueError as error:
                found.append(SettingProblem(option, "***", "a Fernet key (32 bytes in base64url)", str(error)))
    active = settings.active_fernet_key_id
    if active and KEY_PREFIX + active not in settings.extra:
        found.append(SettingProblem("active_fernet_key_id", active, f"the id of a line {KEY_PREFIX}<id>"))
    return found


def _rule_problems(settings: TempauthSettings, rules: Mapping[str, str]) -> list[SettingProblem]:
    known = {prefix.rstrip("_") + _REQUIRE_GROUP for prefix in settings.reseller_prefix}
    return [
        SettingProblem(option, value, "an option for a prefix that is listed in reseller_prefix")
        for option, value in rules.items()
        if option not in known
    ]
