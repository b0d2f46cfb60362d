"""The source of an import and its credentials, which never appear on the command line."""

import configparser
import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from objstore.cli.environment import secret, value_of
from objstore.cli.login import openstack_login
from objstore.cli.terminal import USAGE, CommandError
from objstore.client.login import ExistingToken, Login, PasswordV1
from objstore.client.s3 import S3Credentials
from objstore.core.text_files import decoded
from objstore.runtime.config.comments import without_comment
from objstore.runtime.disk import presence

PREFIX = "OBJSTORE_SOURCE_"
_FORMS = "expected http(s)://HOST[:PORT], mc:ALIAS, aws:PROFILE, swift:AUTH_URL or swift:"


@dataclass(frozen=True, slots=True)
class ImportSource:
    """A store to read from. `credentials` is None for a Swift store."""

    login: Login
    credentials: S3Credentials | None = None
    region: str = ""


def source_of(text: str, environ: Mapping[str, str], prefix: str = PREFIX) -> ImportSource:
    """Parses a store's address, and reads its credentials from the variables with this prefix. Raises CommandError."""
    kind, _, rest = text.strip().partition(":")
    match kind.lower():
        case "http" | "https":
            key_id, key = _required(environ, f"{prefix}ACCESS_KEY"), _required(environ, f"{prefix}SECRET_KEY")
            credentials = S3Credentials(key_id, key, _optional(environ, f"{prefix}SESSION_TOKEN"))
            return _s3(text.strip(), credentials, value_of(environ, f"{prefix}REGION"))
        case "mc":
            return _mc_alias(rest.rstrip("/"), environ)
        case "aws":
            return _aws_profile(rest or "default", environ, prefix)
        case "swift":
            return ImportSource(_swift_login(rest, environ, prefix))
    drives = ", or the absolute path of MinIO's drives" if prefix == PREFIX else ""
    raise CommandError(f"the address is not valid: {_FORMS}{drives}", code=USAGE)


def _s3(url: str, credentials: S3Credentials, region: str) -> ImportSource:
    _check_url(url)
    parts = urlsplit(url)
    if parts.path.strip("/") or parts.query:
        raise CommandError(f"{url}: give only the endpoint, and name the buckets as further arguments", code=USAGE)
    return ImportSource(ExistingToken(f"{parts.scheme}://{parts.netloc.lower()}", ""), credentials, region)


def _check_url(url: str) -> None:
    if "@" in url:
        raise CommandError("the URL must not contain credentials; use the variables that --help names", code=USAGE)
    try:
        parts = urlsplit(url)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0:
            return
    except ValueError:
        pass
    raise CommandError(f"{url}: {_FORMS}", code=USAGE)


def _mc_alias(alias: str, environ: Mapping[str, str]) -> ImportSource:
    if "/" in alias:
        raise CommandError(f"mc:{alias}: name the buckets as further arguments, after a space", code=USAGE)
    if variable := value_of(environ, f"MC_HOST_{alias}"):
        scheme, _, rest = variable.partition("://")
        keys, _, host = rest.rpartition("@")
        key_id, key, token, *_ = [*keys.split(":", 2), "", ""]
        return _s3(f"{scheme}://{host}", S3Credentials(key_id, key, token), "")
    path = Path(value_of(environ, "MC_CONFIG_DIR") or _home(environ) / ".mc") / "config.json"
    try:
        aliases = json.loads(_text(path))["aliases"]
        if alias not in aliases:
            raise CommandError(f"{path} has no alias {alias!r}; it has: {', '.join(aliases)}", code=USAGE)
        entry = aliases[alias]
        return _s3(
            entry["url"], S3Credentials(entry["accessKey"], entry["secretKey"], entry.get("sessionToken", "")), ""
        )
    except ValueError, KeyError, TypeError, AttributeError:
        raise CommandError(f"{path} is not a configuration file of mc with a URL and keys for {alias!r}") from None


def _aws_profile(profile: str, environ: Mapping[str, str], prefix: str) -> ImportSource:
    files = (
        ("AWS_CONFIG_FILE", "config", profile if profile == "default" else f"profile {profile}"),
        ("AWS_SHARED_CREDENTIALS_FILE", "credentials", profile),
    )
    values: dict[str, str] = {}
    for variable, name, section in files:
        path = Path(value_of(environ, variable) or _home(environ) / ".aws" / name)
        parser = configparser.RawConfigParser(strict=False)
        try:
            parser.read_string(_text(path) if presence.exists(path) else "")
        except configparser.Error:  # Its message would quote the line, which may contain a secret.
            raise CommandError(f"{path} is not a valid ini file") from None
        if parser.has_section(section):
            values |= {key: without_comment(key, value) for key, value in parser[section].items()}
    key_id, key = values.get("aws_access_key_id"), values.get("aws_secret_access_key")
    if not (key_id and key):
        raise CommandError(
            f"the AWS profile {profile!r} has no aws_access_key_id and aws_secret_access_key; for other kinds of "
            f"login, give the endpoint's URL and set {prefix}ACCESS_KEY, _SECRET_KEY and _SESSION_TOKEN",
            code=USAGE,
        )
    region = values.get("region", "")
    if not (values.get("endpoint_url") or region):
        raise CommandError(f"the AWS profile {profile!r} has neither an endpoint_url nor a region", code=USAGE)
    url = values.get("endpoint_url") or f"https://s3.{region}.amazonaws.com"
    return _s3(url, S3Credentials(key_id, key, values.get("aws_session_token", "")), region)


def _swift_login(url: str, environ: Mapping[str, str], prefix: str) -> Login:
    if url:
        _check_url(url)
        return PasswordV1(url, _required(environ, f"{prefix}USER"), _required(environ, f"{prefix}KEY"))
    names = {name.removeprefix(prefix).removesuffix("_FILE") for name in environ if name.startswith(f"{prefix}OS_")}
    login = openstack_login({name: _optional(environ, prefix + name) for name in names})
    if login is None:
        raise CommandError(
            f"swift: needs an authentication URL, or {prefix}OS_AUTH_URL and the other variables of Keystone",
            code=USAGE,
        )
    return login


def _optional(environ: Mapping[str, str], name: str) -> str:
    return (secret(environ, name) or "").strip()


def _required(environ: Mapping[str, str], name: str) -> str:
    value = _optional(environ, name)
    if not value:
        raise CommandError(f"the other store's credentials are missing; set {name} or {name}_FILE", code=USAGE)
    return value


def _home(environ: Mapping[str, str]) -> Path:
    return Path(environ["HOME"]) if environ.get("HOME") else Path.home()


def _text(path: Path) -> str:
    try:
        return decoded(path.read_bytes())
    except OSError as error:
        raise CommandError(f"{path} cannot be read ({error.strerror})") from None
