"""Current and former options of keystonemiddleware that are accepted here but have no effect.

Source: `oslo-config-generator --namespace keystonemiddleware.auth_token` of keystonemiddleware 14, and for the former
options docs.openstack.org/liberty/config-reference/content/networking-options-auth_token.html.
"""

from __future__ import annotations

from dataclasses import dataclass

from objstore.config.settings import unused
from objstore.middleware.keystone.user_settings import KeystoneUserSettings

_CACHE = "answers are cached, always encrypted, where the filter cache of this pipeline says"
_NO_CATALOG = "auth_url is asked, whatever the catalog says"
_ONE_FILE = "all options stand in this section"
_BOUND = "tokens are not bound to anything"
_SIGNED = "Keystone is asked about every token, and no signature is checked here"


@dataclass(frozen=True)
class UnusedAuthtokenSettings(KeystoneUserSettings):
    cache: str = unused(_CACHE)
    memcached_servers: str = unused(_CACHE)
    memcache_servers: str = unused(_CACHE)
    memcache_security_strategy: str = unused(_CACHE, "encrypt")
    cache_security_strategy: str = unused(_CACHE)
    use_oslo_cache: str = unused(_CACHE)
    memcache_use_advanced_pool: str = unused(_CACHE)
    memcache_pool_dead_retry: str = unused(_CACHE)
    memcache_pool_maxsize: str = unused(_CACHE)
    memcache_pool_socket_timeout: str = unused(_CACHE)
    memcache_pool_unused_timeout: str = unused(_CACHE)
    memcache_pool_conn_get_timeout: str = unused(_CACHE)
    memcache_tls_enabled: str = unused(_CACHE)
    memcache_tls_cafile: str = unused(_CACHE)
    memcache_tls_certfile: str = unused(_CACHE)
    memcache_tls_keyfile: str = unused(_CACHE)
    memcache_tls_allowed_ciphers: str = unused(_CACHE)
    memcache_sasl_enabled: str = unused(_CACHE)
    memcache_username: str = unused(_CACHE)
    memcache_password: str = unused(_CACHE)
    region_name: str = unused(_NO_CATALOG)
    interface: str = unused(_NO_CATALOG)
    service_type: str = unused("tokens with access rules are refused")
    include_service_catalog: str = unused("nobody here needs the catalog", "false")
    auth_section: str = unused(_ONE_FILE)
    oslo_config_project: str = unused(_ONE_FILE)
    oslo_config_file: str = unused(_ONE_FILE)
    enforce_token_bind: str = unused(_BOUND)
    signing_dir: str = unused(_SIGNED)
    hash_algorithms: str = unused(_SIGNED)
    check_revocations_for_cached: str = unused(_SIGNED)
    revocation_cache_time: str = unused(_SIGNED)
    identity_uri: str = unused("it is auth_url that counts")
    auth_host: str = unused("it is auth_url that counts")
    auth_port: str = unused("it is auth_url that counts")
    auth_protocol: str = unused("it is auth_url that counts")
    auth_admin_prefix: str = unused("it is auth_url that counts")
    admin_user: str = unused("it is username that counts")
    admin_password: str = unused("it is password that counts")
    admin_tenant_name: str = unused("it is project_name that counts")
    admin_token: str = unused("our own token is got with username and password")
