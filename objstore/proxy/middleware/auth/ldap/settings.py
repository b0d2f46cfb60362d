"""The options of [filter:ldapauth]: the directory's address, the user and group searches, and tempauth's options."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar, Self
from urllib.parse import urlsplit

from objstore.http.client.external import ServiceTrust
from objstore.proxy.middleware.auth.tempauth.access_keys import KEY_LINE
from objstore.proxy.middleware.auth.tempauth.settings import KEY_PREFIX, TempauthSettings
from objstore.proxy.middleware.auth.tempauth.users import User
from objstore.runtime.config.settings import SettingProblem, SettingType, boolean, decimal, names, number, setting, text

_PORTS = {"ldap": 389, "ldaps": 636}
_FIELD = re.compile(r"\{([^{}]*)\}")


def _url(value: str) -> str:
    if value:
        parts = urlsplit(value)
        if parts.scheme not in _PORTS or not parts.hostname or "@" in parts.netloc or parts.path not in ("", "/"):
            raise ValueError("")
        _ = parts.port
    return value


def _template(*fields: str) -> SettingType:
    """Returns the Kind of a text that may contain these {fields} and no others."""

    def parse(value: str) -> str:
        unknown = [found for found in _FIELD.findall(value) if found not in fields]
        if unknown or "{" in _FIELD.sub("", value) or "}" in _FIELD.sub("", value):
            raise ValueError(f"only {{{'}, {'.join(fields)}}} may appear in braces")
        return value

    return SettingType(parse, f"text with {', '.join('{' + field + '}' for field in fields)}")


_ldap_url = SettingType(_url, "ldap://host or ldaps://host, with an optional :port")


@dataclass(frozen=True)
class LdapauthSettings(TempauthSettings):
    """Users and permissions come from the directory. A user can log in to an account if they are in its member_group or
    admin_group. S3 access keys are access_key_<ID> lines, which `objstore user` writes. To require a group for a single
    prefix, set <PREFIX>_require_group = <group>."""

    WILDCARDS: ClassVar[tuple[str, ...]] = (KEY_PREFIX, KEY_LINE)

    ldap_url: str = setting(
        "", _ldap_url, "The URL of the directory. With ldaps://, the connection uses TLS from the start."
    )
    start_tls: bool = setting("true", boolean, "With ldap://, send StartTLS before anything else.")
    allow_plaintext: bool = setting(
        "false",
        boolean,
        "Allow connections without TLS. Passwords then cross the network in clear text.",
        advanced=True,
    )
    cafile: str = setting(
        "", text, "PEM file of the CAs that sign the directory's certificate. If empty, the system's CAs are used."
    )
    certfile: str = setting("", text, "The client certificate, if the directory requires one.", advanced=True)
    keyfile: str = setting(
        "", text, "The private key of certfile. If empty, the key is read from certfile.", advanced=True
    )
    insecure: bool = setting(
        "false", boolean, "Do not verify the server's certificate. Use this only for tests.", advanced=True
    )
    bind_dn: str = setting(
        "",
        text,
        "The DN with which to bind for searches. If empty, searches are anonymous, which the directory must allow.",
    )
    bind_password: str = setting("", text, "The password of bind_dn.")
    user_base: str = setting("", text, "The base DN of user searches, such as ou=people,dc=example,dc=org.")
    user_filter: str = setting(
        "(uid={user})", _template("user"), "The filter that finds a user's entry. It must match exactly one entry."
    )
    group_base: str = setting("", text, "The base DN of group searches, such as ou=groups,dc=example,dc=org.")
    group_filter: str = setting(
        "(member={dn})",
        _template("dn", "user"),
        "The filter that finds a user's groups. For posixGroup, use (memberUid={user}).",
    )
    group_attribute: str = setting("cn", text, "The attribute that holds a group's name.")
    member_group: str = setting(
        "{account}",
        _template("account"),
        "The group of an account's members. They have the access that ACLs grant them.",
    )
    admin_group: str = setting(
        "{account}-admins", _template("account"), "The group of an account's administrators, who own it."
    )
    reseller_admin_group: str = setting(
        "", text, "The group with full access to all accounts. If empty, no group has it."
    )
    reseller_reader_group: str = setting(
        "", text, "The group with read access to all accounts. If empty, no group has it."
    )
    extra_groups: tuple[str, ...] = setting(
        "", names, "Additional directory groups that can be used in require_group and in ACLs."
    )
    identity_attributes: tuple[str, ...] = setting(
        "entryUUID, pwdChangedTime, objectGUID, pwdLastSet",
        names,
        "Attributes of a user's entry. When one of them changes, the user's tokens become invalid.",
        advanced=True,
    )
    rights_life: float = setting(
        "60",
        decimal(0),
        "Seconds for which a user's permissions are cached. A removed user keeps access for up to this long.",
    )
    connect_timeout: float = setting(
        "3", decimal(0.01), "Timeout in seconds for connecting, including the TLS handshake."
    )
    timeout: float = setting("5", decimal(0.01), "Timeout in seconds for each read from the directory.")
    connections: int = setting("4", number(1), "Maximum number of concurrent directory operations per worker.")

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        settings, problems = super().from_pairs(pairs, ignore=ignore)
        problems += [
            SettingProblem(key, "", expected)
            for key, expected in (
                ("ldap_url", "the directory's address"),
                ("user_base", "the base DN of user searches"),
                ("group_base", "the base DN of group searches"),
            )
            if not getattr(settings, key) and not any(problem.key == key for problem in problems)
        ]
        if settings.accept_unbound_tokens:
            problems.append(
                SettingProblem("accept_unbound_tokens", "yes", "no, because unbound tokens could not be revoked")
            )
        if "{user}" not in settings.user_filter:
            problems.append(SettingProblem("user_filter", settings.user_filter, "a filter with {user} in it"))
        if "{account}" not in settings.admin_group or "{account}" not in settings.member_group:
            problems.append(
                SettingProblem("admin_group", settings.admin_group, "{account} in member_group and admin_group")
            )
        if bool(settings.bind_dn) != bool(settings.bind_password):
            problems.append(SettingProblem("bind_dn", settings.bind_dn, "bind_dn and bind_password, or neither"))
        if settings.ldap_url and not (settings.has_tls or settings.allow_plaintext):
            problems.append(
                SettingProblem(
                    "start_tls",
                    "no",
                    "yes, or an ldaps:// URL, because passwords would otherwise cross the network in clear text",
                )
            )
        if not problems and settings.trust != ServiceTrust():
            try:
                settings.trust.context()
            except ValueError as error:
                problems.append(
                    SettingProblem("cafile", settings.cafile, "valid certificate and key files", str(error))
                )
        return settings, problems

    def users(self) -> dict[str, User]:
        return {}

    @property
    def address(self) -> tuple[str, int]:
        parts = urlsplit(self.ldap_url)
        return parts.hostname or "", parts.port or _PORTS[parts.scheme]

    @property
    def is_ldaps(self) -> bool:
        return self.ldap_url.startswith("ldaps:")

    @property
    def has_tls(self) -> bool:
        return self.is_ldaps or self.start_tls

    @property
    def trust(self) -> ServiceTrust:
        return ServiceTrust(self.cafile or None, self.insecure, self.certfile or None, self.keyfile or None)
