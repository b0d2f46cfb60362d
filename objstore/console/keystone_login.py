"""Keystone login on behalf of the pages, which may connect only to the console and the proxy."""

from collections.abc import Mapping
from urllib.parse import urlsplit

from objstore.client.errors import ClientError
from objstore.client.login import ApiResponse, KeystoneV3
from objstore.cluster.strict_json import Fields
from objstore.console.api.request import ConsoleRefused
from objstore.http.client.external import ServiceClient, ServiceError
from objstore.http.status import HTTPStatus
from objstore.proxy.middleware.auth.keystone.authtoken_settings import AuthtokenSettings
from objstore.proxy.middleware.pipeline import canonical
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.report import pipeline, section_of

_TEXT_MAX = 255
_DEFAULT_DOMAIN = {"id": "default"}


class KeystoneLogin:
    """A client of the Keystone at `auth_url`. `outgoing` is used only from green threads."""

    def __init__(self, auth_url: str, outgoing: ServiceClient) -> None:
        self._auth_url = auth_url
        self._outgoing = outgoing

    @classmethod
    def of_proxy(cls, ini: IniFile) -> KeystoneLogin | None:
        """Returns a client of the Keystone that the proxy uses, or None if it uses none."""
        name = next((name for name in pipeline(ini) if canonical(name) == "authtoken"), None)
        section = None if name is None else section_of(ini, name, is_app=False)
        if section is None:
            return None
        settings, _ = AuthtokenSettings.from_pairs(ini.pairs(section), ignore=frozenset({"use", *ini.defaults}))
        trust, connect_s, whole_s = settings.trust, settings.http_connect_timeout, settings.http_request_timeout
        return cls(settings.auth_url, ServiceClient(trust=trust, connect_timeout_s=connect_s, timeout_s=whole_s))

    def log_in(self, fields: Fields) -> Mapping[str, str]:
        """Logs a user in, and returns the `token` and the account's `path` in the Swift API.

        The fields are `user`, `password`, `project` and `domain`. The domain applies to both the user and the project,
        and "" selects the default domain. Raises BadFields or ConsoleRefused.
        """
        domain = fields.text("domain", _TEXT_MAX)
        scope_domain = {"name": domain} if domain else _DEFAULT_DOMAIN
        project = {"name": fields.text("project", _TEXT_MAX), "domain": scope_domain}
        user, password = fields.text("user", _TEXT_MAX), fields.long_text("password", _TEXT_MAX)
        login = KeystoneV3(self._auth_url, user, password, project, scope_domain)
        request = login.question
        try:
            response = self._outgoing.request(request.method, request.url, request.headers.items(), request.body)
            if response.status == HTTPStatus.UNAUTHORIZED:
                raise ConsoleRefused(response.status, "Incorrect user, password or project.")
            storage = login.storage(ApiResponse(response.status, response.headers, response.body))
        except (ServiceError, ClientError) as error:
            raise ConsoleRefused(HTTPStatus.SERVICE_UNAVAILABLE, str(error)) from None
        return {"token": storage.token, "path": urlsplit(storage.url).path}
