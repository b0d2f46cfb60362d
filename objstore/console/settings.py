"""The settings in [app:main] of console.conf."""

import re
from dataclasses import dataclass

from objstore.console.endpoint import page_url, url
from objstore.runtime.config.settings import Settings, SettingType, is_quoted, number, setting, text

_ROLE_ARN = re.compile(r"arn:aws:iam::[\w+=.@-]+:role(/[\w+=.@-]+)+")


def _words(value: str) -> tuple[str, ...]:
    return tuple(value.replace(",", " ").split())


def _roles(value: str) -> tuple[str, ...]:
    if not all(map(_ROLE_ARN.fullmatch, _words(value))):
        raise ValueError("")
    return _words(value)


def _unquoted(value: str) -> str:
    if is_quoted(value) or not value.isprintable():
        raise ValueError("")
    return value


@dataclass(frozen=True)
class ConsoleSettings(Settings):
    """Under `objstore up`, the console forwards its pages' requests to the proxy. If it runs alone or storage_endpoint
    is set, the pages call the proxy directly, which must allow the console's origin in cors_allow_origin."""

    proxy_conf: str = setting(
        "",
        text,
        "The configuration file of the proxy that the pages use. If empty, it is proxy-server.conf in swift_dir.",
    )
    cluster_directory: str = setting(
        "", text, "The directory of `objstore up` that administrators manage. If empty, administration is disabled."
    )
    storage_endpoint: str = setting(
        "",
        url,
        "The proxy's address as browsers reach it, such as https://storage.example.com. If empty, it is the page's "
        "own host with the port from proxy_conf.",
    )
    public_endpoint: str = setting(
        "",
        url,
        "The proxy's address in the shared links and the commands that the pages show. Unlike storage_endpoint, it "
        "does not change where the pages send their own requests.",
    )
    public_url: str = setting(
        "",
        page_url,
        "The console's address behind a gateway, such as https://example.com/console. The console then also serves "
        "below that path, so the gateway need not remove it.",
    )
    openid_client_id: str = setting(
        "",
        SettingType(_unquoted, "one line of text"),
        "The console's client ID at an OpenID Connect provider. If it is set, users can log in with single sign-on.",
    )
    openid_roles: tuple[str, ...] = setting(
        "",
        SettingType(_roles, "ARNs such as arn:aws:iam::ACCOUNT:role/NAME, separated by commas"),
        "The roles for single sign-on. A user gets a session of the first role whose trust policy allows the user.",
    )
    openid_client_secret_file: str = setting(
        "", text, "A file with the client secret. If empty, the console is a public client."
    )
    openid_issuer: str = setting(
        "", text, "The issuer for single sign-on. It is required if the proxy's openid_issuers has more than one."
    )
    openid_scopes: tuple[str, ...] = setting(
        "profile, email",
        SettingType(lambda value: _words(_unquoted(value)), "names separated by commas"),
        "The scopes that the console requests besides openid. Some providers need groups for the claim of that name.",
    )
    openid_session_seconds: int = setting(
        "3600",
        number(900, 43200),
        "The duration of a session from single sign-on. It must not exceed the MaxSessionDuration of the roles.",
    )
    openid_trusted_audiences: tuple[str, ...] = setting(
        "",
        SettingType(lambda value: _words(_unquoted(value)), "names separated by commas"),
        "The audiences that an ID token may list besides openid_client_id. A token with any other one is refused.",
    )
