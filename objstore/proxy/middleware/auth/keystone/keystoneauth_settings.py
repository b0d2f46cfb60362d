"""The options of [filter:keystoneauth]: the reseller prefixes, and the roles that grant access under each."""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from objstore.proxy.middleware.auth.tempauth.settings import reseller_prefixes
from objstore.runtime.config.settings import SettingProblem, Settings, boolean, names, setting, text

_PER_PREFIX = ("operator_roles", "service_roles", "project_reader_roles")
_NO_PREFIX = "''"


@dataclass(frozen=True, slots=True)
class PrefixRoles:
    """The lower-case roles that apply under one reseller prefix. If `service` is empty, no X-Service-Token is
    needed."""

    operator: frozenset[str]
    service: frozenset[str]
    reader: frozenset[str]


@dataclass(frozen=True)
class KeystoneauthSettings(Settings):
    """operator_roles, service_roles and project_reader_roles can be set for a single prefix, as in
    SERVICE_service_roles = service. For the empty prefix, put two single quotes before the option name."""

    reseller_prefix: tuple[str, ...] = setting(
        "AUTH",
        reseller_prefixes,
        "Account prefixes. An account name is a prefix, an underscore and a Keystone project id.",
    )
    operator_roles: tuple[str, ...] = setting(
        "admin, swiftoperator", names, "Project roles that grant full access to the project's account."
    )
    service_roles: tuple[str, ...] = setting(
        "", names, "If set, operators also need an X-Service-Token with one of these roles."
    )
    project_reader_roles: tuple[str, ...] = setting(
        "", names, "Project roles that grant read access to the project's whole account."
    )
    reseller_admin_role: str = setting(
        "ResellerAdmin",
        text,
        "The role, on any project, that grants full access to all accounts, including creating and deleting them.",
    )
    system_reader_roles: tuple[str, ...] = setting(
        "",
        names,
        "Roles, in any scope, that grant read access to all accounts. Choose names that are used for nothing else.",
    )
    default_domain_id: str = setting("default", text, "The domain in which ACLs may use names instead of ids.")
    allow_names_in_acls: bool = setting(
        "true",
        boolean,
        "Accept project and user names in ACLs if the project, the user and the account are all in the default "
        "domain. Disable this unless old ACLs need it, because names can be reassigned.",
    )
    is_admin: bool = setting(
        "false",
        boolean,
        "Deprecated. Treat a user as an operator if they have the project's name and any role on it.",
        advanced=True,
    )
    allow_overrides: bool = setting(
        "true", boolean, "Allow earlier filters, such as tempurl, to authorize a request.", advanced=True
    )

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        own = {key: value for key, value in pairs.items() if key.endswith(_PER_PREFIX) and key not in _PER_PREFIX}
        rest = {key: value for key, value in pairs.items() if key not in own}
        settings, problems = super().from_pairs(rest, ignore=ignore)
        settings = dataclasses.replace(settings, extra={**settings.extra, **own})
        known = {_key(prefix, option) for prefix in settings.reseller_prefix for option in _PER_PREFIX}
        problems += [
            SettingProblem(key, value, "an option for a prefix that is listed in reseller_prefix")
            for key, value in own.items()
            if key not in known
        ]
        return settings, problems

    def roles(self, prefix: str) -> PrefixRoles:
        """Returns the roles for a prefix, which must be listed in reseller_prefix."""
        return PrefixRoles(*(self._roles(prefix, option) for option in _PER_PREFIX))

    def _roles(self, prefix: str, option: str) -> frozenset[str]:
        given = self.extra.get(_key(prefix, option))
        found = getattr(self, option) if given is None else names.parse(given)
        return lower(found)


def lower(roles: tuple[str, ...]) -> frozenset[str]:
    return frozenset(role.lower() for role in roles)


def _key(prefix: str, option: str) -> str:
    return (prefix or _NO_PREFIX) + option
