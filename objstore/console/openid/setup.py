"""Builds the OpenID Connect login from the console's settings and from the issuers in the proxy's file."""

from pathlib import Path

from objstore.cluster.local.servers import ServerFile
from objstore.console.forwarding import local_proxy
from objstore.console.openid.login import OpenIdLogin, OpenIdRegistration
from objstore.console.openid.roles import ConsoleRoles
from objstore.console.settings import ConsoleSettings
from objstore.http.client.external import ServiceClient, ServiceTrust
from objstore.http.server.console_channel import channel_to
from objstore.proxy.middleware.pipeline import canonical
from objstore.proxy.s3.iam.openid import OpenIdVerifier
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.report import pipeline, section_of
from objstore.runtime.config.settings import SettingProblem

_SECRET_BYTES_MAX = 4096


def configured_login(settings: ConsoleSettings, proxy: ServerFile) -> OpenIdLogin | None:
    """Returns the login, or None if single sign-on is not configured. Raises ConfigError."""
    if not settings.openid_client_id:
        if settings.openid_roles or settings.openid_issuer or settings.openid_client_secret_file:
            raise _problem("openid_client_id", "", "the console's client ID, because other openid settings are set")
        return None
    if not settings.openid_roles:
        raise _problem("openid_roles", "", "the ARN of at least one role, because openid_client_id is set")
    s3 = _s3_settings(proxy.ini)
    issuer, secret = _issuer(settings, s3), _secret(settings.openid_client_secret_file)
    client = OpenIdRegistration(
        issuer, settings.openid_client_id, secret, settings.openid_scopes, settings.openid_trusted_audiences
    )
    ca_file = s3.openid_ca_file or None
    try:
        verifier = OpenIdVerifier([issuer], ca_file, SystemClock())
    except ValueError as error:
        expected = "a usable openid_ca_file in the proxy's [filter:s3api]"
        raise _problem("openid_issuer", issuer, expected, str(error)) from None
    return OpenIdLogin(client, verifier, ServiceClient(trust=ServiceTrust(ca_file)), _roles(settings, proxy))


def _s3_settings(ini: IniFile) -> S3Settings:
    name = next((name for name in pipeline(ini) if canonical(name) == "s3api"), None)
    section = None if name is None else section_of(ini, name, is_app=False)
    # The proxy reports the problems of its own file.
    return S3Settings.from_pairs({} if section is None else ini.pairs(section))[0]


def _issuer(settings: ConsoleSettings, s3: S3Settings) -> str:
    issuers = {each.rstrip("/") for each in s3.openid_issuers if s3.enabled}
    wanted = settings.openid_issuer.rstrip("/")
    if wanted in issuers or (not wanted and len(issuers) == 1):
        return wanted or issuers.pop()
    hint = f"it has {', '.join(sorted(issuers))}" if issuers else "it has none, so add the issuer there"
    raise _problem("openid_issuer", settings.openid_issuer, "one of openid_issuers in the proxy's [filter:s3api]", hint)


def _secret(file: str) -> str:
    if not file:
        return ""
    key, expected = "openid_client_secret_file", "a readable file with the client secret on one line"
    try:
        with Path(file).open("rb") as opened:
            data = opened.read(_SECRET_BYTES_MAX + 1)
    except OSError as error:
        raise _problem(key, file, expected, error.strerror or "") from None
    secret = data.decode("utf-8-sig", "surrogateescape").strip()
    if not secret or not secret.isprintable() or len(data) > _SECRET_BYTES_MAX:
        raise _problem(key, file, expected)
    return secret


def _roles(settings: ConsoleSettings, proxy: ServerFile) -> ConsoleRoles:
    channel = channel_to(proxy.address)
    url, trust = local_proxy(proxy)
    if channel is None and settings.storage_endpoint:
        url, trust = settings.storage_endpoint, None  # The proxy may be on another machine.
    outgoing = ServiceClient(trust=trust, timeout_s=30.0)
    return ConsoleRoles(settings.openid_roles, settings.openid_session_seconds, url, outgoing, channel)


def _problem(key: str, value: str, expected: str, hint: str = "") -> ConfigError:
    return ConfigError(with_location([SettingProblem(key, value, expected, hint)], "console.conf", "app:main"))
