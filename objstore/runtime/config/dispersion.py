"""dispersion.conf: the settings of objstore-dispersion-populate and -report. The names and defaults are Swift's."""

from dataclasses import dataclass
from pathlib import Path

from objstore.runtime.config.errors import ConfigError, ConfigProblem, with_location
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import Settings, SettingType, boolean, decimal, number, setting, text

SECTION = "dispersion"


def _version(value: str) -> str:
    if value not in ("1", "1.0"):
        raise ValueError("other versions need Keystone, which these tools do not support")
    return value


_auth_version = SettingType(_version, "1.0")


@dataclass(frozen=True)
class DispersionSettings(Settings):
    """Use a dedicated account whose user may create containers with any storage policy."""

    auth_version: str = setting("1.0", _auth_version, "The version of the authentication protocol.")
    auth_url: str = setting("http://localhost:8080/auth/v1.0", text, "The URL at which tokens are issued.")
    auth_user: str = setting("dpstats:dpstats", text, "The user, as ACCOUNT:USER.")
    auth_key: str = setting("", text, "The user's key.")
    swift_dir: str = setting("/etc/swift", text, "The directory of swift.conf and the rings.")
    dispersion_coverage: float = setting("1.0", decimal(0, 100), "The percentage of partitions that receive a sample.")
    retries: int = setting("5", number(0), "How often a failed request is retried.")
    concurrency: int = setting("25", number(1, 1000), "The number of concurrent requests.")
    container_populate: bool = setting("yes", boolean, "Create sample containers when populating.")
    object_populate: bool = setting("yes", boolean, "Create sample objects when populating.")
    container_report: bool = setting("yes", boolean, "Include containers in the report.")
    object_report: bool = setting("yes", boolean, "Include objects in the report.")
    dump_json: bool = setting("no", boolean, "Print the report as JSON.")
    endpoint_type: str = setting(
        "publicURL", text, "A Keystone option, accepted for compatibility with Swift.", advanced=True
    )
    keystone_api_insecure: bool = setting("no", boolean, "Do not check the proxy's certificate.", advanced=True)


def load_dispersion(path: Path) -> DispersionSettings:
    """Reads dispersion.conf. Raises ConfigError with all its problems."""
    ini = read_ini(path)
    if SECTION not in ini.sections:
        raise ConfigError([ConfigProblem(str(path), "", "", "", f"a section [{SECTION}]")])
    settings, wrong = DispersionSettings.from_pairs(ini.own_pairs(SECTION))
    if wrong:
        raise ConfigError(with_location(wrong, str(path), SECTION))
    return settings
