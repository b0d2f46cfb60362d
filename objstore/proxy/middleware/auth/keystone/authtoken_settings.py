"""The options of [filter:authtoken] that have an effect here. They have the same names as in keystonemiddleware.

Source: docs.openstack.org/keystonemiddleware/latest/middlewarearchitecture.html and its configuration reference.
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from objstore.http.client.external import ServiceTrust
from objstore.http.client.service_url import parse_url
from objstore.proxy.middleware.auth.keystone.unused_settings import UnusedAuthtokenSettings
from objstore.runtime.config.settings import (
    SettingProblem,
    SettingType,
    boolean,
    choice,
    decimal,
    names,
    number,
    setting,
    text,
)


def _url(value: str) -> str:
    if value:
        parse_url(value)
    return value


def _seconds(value: str) -> float:
    """Parses a cache time. As in keystonemiddleware, -1 disables the cache."""
    return 0.0 if value == "-1" else float(decimal(0).parse(value))


_cache_time = SettingType(_seconds, "a number, 0 or more")
_service_url = SettingType(_url, "http://host:port or https://host:port")


@dataclass(frozen=True)
class AuthtokenSettings(UnusedAuthtokenSettings):
    auth_url: str = setting("", _service_url, "Keystone's URL, such as http://keystone.example:5000.")
    www_authenticate_uri: str = setting(
        "",
        _service_url,
        "The URL at which clients obtain tokens, sent in Www-Authenticate. If empty, auth_url is used.",
    )
    auth_uri: str = setting("", _service_url, "The former name of www_authenticate_uri.", advanced=True)
    auth_type: str = setting(
        "password", choice("password", "v3password"), "The authentication method of the service user.", advanced=True
    )
    auth_plugin: str = setting(
        "password", choice("password", "v3password"), "The former name of auth_type.", advanced=True
    )
    delay_auth_decision: bool = setting(
        "false",
        boolean,
        "Pass requests without a valid token on to keystoneauth instead of rejecting them. Public containers, "
        "temporary URLs, forms and static websites require this.",
    )
    token_cache_time: float = setting(
        "300",
        _cache_time,
        "Seconds for which a validation result is cached. A revoked token is accepted for up to this long.",
    )
    service_token_roles: tuple[str, ...] = setting(
        "service",
        names,
        "Roles with which an X-Service-Token allows an expired X-Auth-Token, if Keystone permits that.",
    )
    service_token_roles_required: bool = setting(
        "false", boolean, "Treat an X-Service-Token without one of the service_token_roles as invalid."
    )
    cafile: str = setting(
        "", text, "PEM file of the CAs that sign Keystone's certificate. If empty, the system's CAs are used."
    )
    certfile: str = setting("", text, "The client certificate, if Keystone requires one.", advanced=True)
    keyfile: str = setting(
        "", text, "The private key of certfile. If empty, the key is read from certfile.", advanced=True
    )
    insecure: bool = setting(
        "false", boolean, "Do not verify the server's certificate. Use this only for tests.", advanced=True
    )
    http_connect_timeout: float = setting("3", decimal(0.01), "Timeout in seconds for connecting to Keystone.")
    http_request_timeout: float = setting(
        "10", decimal(0.01), "Timeout in seconds for a complete response from Keystone."
    )
    http_request_max_retries: int = setting(
        "3", number(0, 10), "Number of retries when Keystone closes the connection during a request.", advanced=True
    )
    memcache_secret_key: str = setting(
        "",
        text,
        "The secret that encrypts cached validation results. It must be the same on all proxies. If empty, it is "
        "derived from password.",
        advanced=True,
    )
    cache_secret_key: str = setting("", text, "An alias of memcache_secret_key.", advanced=True)
    auth_version: str = setting(
        "v3",
        choice("v3", "v3.0", "3", "3.0"),
        "The version of Keystone's API. Only version 3 is supported.",
        advanced=True,
    )

    @classmethod
    def from_pairs(
        cls, pairs: Mapping[str, str], *, ignore: frozenset[str] = frozenset()
    ) -> tuple[Self, list[SettingProblem]]:
        settings, problems = super().from_pairs(pairs, ignore=ignore)
        for key in ("auth_url", "password"):
            if not getattr(settings, key) and not any(problem.key == key for problem in problems):
                problems.append(SettingProblem(key, "", "a value, which is required to validate tokens"))
        if not (settings.credentials.username or settings.user_id):
            problems.append(
                SettingProblem(
                    "username", "", "the name of the service user that validates tokens, unless user_id is set"
                )
            )
        problems = [_hidden(problem) for problem in problems]
        if not problems and settings.trust != ServiceTrust():
            try:
                settings.trust.context()
            except ValueError as error:
                problems.append(
                    SettingProblem("cafile", settings.cafile, "valid certificate and key files", str(error))
                )
        return settings, problems

    @property
    def trust(self) -> ServiceTrust:
        return ServiceTrust(self.cafile or None, self.insecure, self.certfile or None, self.keyfile or None)

    @property
    def cache_secret(self) -> str:
        return self.cache_secret_key or self.memcache_secret_key or self.password

    @property
    def public_url(self) -> str:
        return self.www_authenticate_uri or self.auth_uri or self.auth_url


def _hidden(problem: SettingProblem) -> SettingProblem:
    """Masks the value of an unknown key, which may be a misspelt option that holds a secret."""
    return problem if problem.key in AuthtokenSettings.keys() else dataclasses.replace(problem, value="***")
