"""The ldapauth filter: tempauth's tokens and permissions, with users, passwords and groups from an LDAP directory.

A client logs in with GET <auth_prefix>v1.0, X-Auth-User: account:user, and its password in X-Auth-Key. As in tempauth,
a token only proves identity (doc/decisions/0006-tokens.md). Permissions come from the directory, which is queried again
every rights_life seconds.

While the directory is unavailable, cached users keep their access until that interval ends. Other users get 503.
"""

import sys
from collections.abc import Callable

from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import WSGIApp
from objstore.proxy.middleware.auth.ldap.settings import LdapauthSettings
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.tokens import derived_key
from objstore.proxy.middleware.auth.tempauth.users import SectionSource, UserStore
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.settings import SettingProblem, reads


@reads(LdapauthSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Tempauth]:
    settings = settings_for(LdapauthSettings, global_conf, local_conf)
    users = _directory_users(settings, global_conf.get("__file__", "") or "configuration")
    source = SectionSource.find(global_conf.get("__file__", ""), local_conf, "ldapauth")
    capabilities.register("ldapauth", account_acls=True)

    def default_key() -> bytes:
        secrets = load_cluster(swift_dir_of(global_conf)).secrets
        return derived_key(b"ldapauth\0" + secrets.prefix + b"\0" + secrets.suffix)

    return lambda app: Tempauth(app, settings, default_key=default_key, source=source, users=users)


def _directory_users(settings: LdapauthSettings, file: str) -> UserStore:
    """Returns the directory's user store. `file` names the configuration file in errors. Raises ConfigError."""
    try:
        # Imported here, so that ldap3 is only required where the filter is used.
        from objstore.proxy.middleware.auth.ldap.connection import LdapServer
        from objstore.proxy.middleware.auth.ldap.users import LdapUsers
    except ImportError as error:
        install = f"{sys.executable} -m pip install 'ldap3>=2.9,<3'"
        missing = SettingProblem("use", "ldapauth", f"the package ldap3: {install}", str(error))
        raise ConfigError(with_location([missing], file, "filter:ldapauth")) from None
    host, port = settings.address
    server = LdapServer(
        host,
        port,
        settings.trust.context() if settings.has_tls else None,
        settings.start_tls and not settings.is_ldaps,
        settings.connect_timeout,
        settings.timeout,
    )
    try:
        return LdapUsers(settings, server)
    except ValueError as error:
        wrong = SettingProblem(
            "user_filter", settings.user_filter, "valid RFC 4515 filters in user_filter and group_filter", str(error)
        )
        raise ConfigError(with_location([wrong], file, "filter:ldapauth")) from None
