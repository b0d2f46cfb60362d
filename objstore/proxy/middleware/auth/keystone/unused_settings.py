"""Current and former options of keystonemiddleware that are accepted here but have no effect.

Source: `oslo-config-generator --namespace keystonemiddleware.auth_token` of keystonemiddleware 14, and for the former
options docs.openstack.org/liberty/config-reference/content/networking-options-auth_token.html.
"""

from dataclasses import dataclass

from objstore.proxy.middleware.auth.keystone.user_settings import KeystoneUserSettings
from objstore.runtime.config.settings import unused

_CACHE = "validation results are always encrypted and stored by the pipeline's cache filter"
_NO_CATALOG = "auth_url is always used, regardless of the catalog"
_ONE_FILE = "all options are read from this section"
_BOUND = "token binding is not supported"
_SIGNED = "Keystone validates every token, so no signatures are verified locally"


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
    include_service_catalog: str = unused("the service catalog is not used", "false")
    auth_section: str = unused(_ONE_FILE)
    oslo_config_project: str = unused(_ONE_FILE)
    oslo_config_file: str = unused(_ONE_FILE)
    enforce_token_bind: str = unused(_BOUND)
    signing_dir: str = unused(_SIGNED)
    hash_algorithms: str = unused(_SIGNED)
    check_revocations_for_cached: str = unused(_SIGNED)
    revocation_cache_time: str = unused(_SIGNED)
    identity_uri: str = unused("use auth_url instead")
    auth_host: str = unused("use auth_url instead")
    auth_port: str = unused("use auth_url instead")
    auth_protocol: str = unused("use auth_url instead")
    auth_admin_prefix: str = unused("use auth_url instead")
    admin_user: str = unused("use username instead")
    admin_password: str = unused("use password instead")
    admin_tenant_name: str = unused("use project_name instead")
    admin_token: str = unused("the service token is obtained with username and password")
