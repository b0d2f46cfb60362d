"""The options with which a filter authenticates to Keystone: a user, its password and the scope of its token.

The names are those of keystoneauth's password plugin (docs.openstack.org/keystoneauth/latest/plugin-options.html).
"""

from dataclasses import dataclass

from objstore.proxy.middleware.auth.keystone.tokens import KeystoneCredentials
from objstore.runtime.config.settings import Settings, SettingType, choice, setting, text

_scope = SettingType(choice("", "all").parse, "all, or an empty value")


@dataclass(frozen=True)
class KeystoneUserSettings(Settings):
    """The base class for the settings of filters that need their own Keystone token."""

    username: str = setting(
        "",
        text,
        "The service user in Keystone. It needs the role service or admin to validate tokens, or read access to the "
        "secrets to fetch keys.",
    )
    user_id: str = setting("", text, "The id of the service user, instead of username and its domain.", advanced=True)
    user_domain_id: str = setting(
        "", text, "The id of the service user's domain. If user_domain_name is also empty, the default domain is used."
    )
    user_domain_name: str = setting(
        "", text, "The name of the service user's domain, instead of its id.", advanced=True
    )
    password: str = setting("", text, "The password of the service user.")
    project_name: str = setting("", text, "The project to which the service user's token is scoped, such as service.")
    project_id: str = setting("", text, "The id of that project, instead of its name and domain.", advanced=True)
    project_domain_id: str = setting(
        "", text, "The id of that project's domain. If project_domain_name is also empty, the default domain is used."
    )
    project_domain_name: str = setting("", text, "The name of that project's domain, instead of its id.", advanced=True)

    default_domain_id: str = setting(
        "", text, "The id of the default domain for the service user and its project.", advanced=True
    )
    default_domain_name: str = setting("", text, "The name of that domain, instead of its id.", advanced=True)
    user_name: str = setting("", text, "An alias of username.", advanced=True)
    tenant_id: str = setting("", text, "The former name of project_id.", advanced=True)
    tenant_name: str = setting("", text, "The former name of project_name.", advanced=True)
    system_scope: str = setting(
        "",
        _scope,
        "Set to all to scope the service user's token to the whole system instead of a project.",
        advanced=True,
    )
    domain_id: str = setting(
        "", text, "The domain to which the service user's token is scoped, instead of a project.", advanced=True
    )
    domain_name: str = setting("", text, "The name of that domain, instead of its id.", advanced=True)
    trust_id: str = setting(
        "", text, "The trust to which the service user's token is scoped, instead of a project.", advanced=True
    )

    @property
    def credentials(self) -> KeystoneCredentials:
        user_domain = self._domain(self.user_domain_id, self.user_domain_name)
        project_domain = self._domain(self.project_domain_id, self.project_domain_name)
        return KeystoneCredentials(
            password=self.password,
            user_id=self.user_id,
            username=self.username or self.user_name,
            user_domain_id=user_domain[0],
            user_domain_name=user_domain[1],
            project_id=self.project_id or self.tenant_id,
            project_name=self.project_name or self.tenant_name,
            project_domain_id=project_domain[0],
            project_domain_name=project_domain[1],
            domain_id=self.domain_id,
            domain_name=self.domain_name,
            trust_id=self.trust_id,
            is_for_system=bool(self.system_scope),
        )

    def _domain(self, id_: str, name: str) -> tuple[str, str]:
        """Returns (id, name) of a domain as given, or of the default domain if both are empty."""
        if id_ or name:
            return id_, name
        return self.default_domain_id or ("" if self.default_domain_name else "default"), self.default_domain_name
