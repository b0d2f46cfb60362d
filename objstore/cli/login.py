"""Selection of the cluster and the credentials for the object commands, from flags or from the environment.

    --auth URL --user ACCOUNT:USER --key KEY                     any cluster, with authentication version 1
    --cluster DIR, OBJSTORE_CLUSTER                              a local cluster, as its first user or --user
    ST_AUTH, ST_USER, ST_KEY                                     as in python-swiftclient
    OS_STORAGE_URL, OS_AUTH_TOKEN                                an existing token
    OS_AUTH_URL, OS_USERNAME, OS_PASSWORD, OS_PROJECT_NAME, …    Keystone version 3

A flag overrides the corresponding variable.
"""

import argparse
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from objstore.admin.users.user_file import UserFile
from objstore.cli.endpoint import local_url
from objstore.cli.environment import value_of
from objstore.cli.terminal import FAILED, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.connections import TlsTrust
from objstore.client.login import ExistingToken, KeystoneV3, Login, PasswordV1
from objstore.client.session import Session
from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import local_host

_NO_CLUSTER = (
    "no cluster was specified; use one of:",
    "  --cluster DIR                                  a local cluster of objstore up (or OBJSTORE_CLUSTER)",
    "  --auth URL --user ACCOUNT:USER --key KEY       any other cluster (or ST_AUTH, ST_USER, ST_KEY)",
    "  OS_AUTH_URL, OS_USERNAME, OS_PASSWORD, OS_PROJECT_NAME in the environment, for Keystone",
)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("cluster and credentials")
    group.add_argument(
        "--cluster", metavar="DIR", type=Path, help="directory of a local cluster (default: $OBJSTORE_CLUSTER)"
    )
    group.add_argument("--auth", metavar="URL", help="authentication URL (default: $ST_AUTH)")
    group.add_argument(
        "--user", metavar="ACCOUNT:USER", help="user name (default: $ST_USER, or the first user with --cluster)"
    )
    group.add_argument(
        "--key", help="the user's key; prefer $ST_KEY, because other users can see a process's arguments"
    )
    group.add_argument("--account", metavar="NAME", help="use this account instead of the user's own, such as photos")
    group.add_argument("--cacert", metavar="FILE", help="trust the certificates in this PEM file (default: $OS_CACERT)")
    group.add_argument("--insecure", action="store_true", help="do not verify the cluster's certificate")


def account_of(arguments: argparse.Namespace, terminal: Terminal) -> Account:
    """Returns the selected account. The caller must close its session. Raises CommandError or ConfigError."""
    environ = environment(terminal)
    login, own = _login(arguments, environ)
    trust = TlsTrust(
        arguments.cacert or environ.get("OS_CACERT", "") or own.ca_file, arguments.insecure, own.local_name
    )
    return Account(Session(login, trust, account=arguments.account or ""))


def environment(terminal: Terminal) -> dict[str, str]:
    """Returns the environment without trailing carriage returns, which a file of `export` lines from Windows leaves."""
    return {name: value.rstrip("\r") for name, value in terminal.environ.items()}


def _login(arguments: argparse.Namespace, environ: Mapping[str, str]) -> tuple[Login, TlsTrust]:
    """Returns the login method and the default TLS settings for its cluster."""
    auth = arguments.auth
    directory = arguments.cluster or value_of(environ, "OBJSTORE_CLUSTER")
    if auth is None and directory:
        return _directory_login(ClusterDirectory.named(Path(directory)), arguments)
    auth = auth or environ.get("ST_AUTH", "")
    if auth:
        user, key = arguments.user or environ.get("ST_USER", ""), arguments.key or environ.get("ST_KEY", "")
        if not user or not key:
            missing = "--user (or ST_USER)" if not user else "--key (or ST_KEY)"
            raise CommandError(f"{auth}: {missing} is missing", code=USAGE)
        return PasswordV1(auth, user, key), TlsTrust()
    login = openstack_login(environ)
    if login is None:
        raise CommandError(*_NO_CLUSTER, code=USAGE)
    return login, TlsTrust()


def openstack_login(environ: Mapping[str, str]) -> Login | None:
    """Returns the login that the OS_* variables describe, or None. Raises CommandError if they are incomplete."""
    if environ.get("OS_STORAGE_URL") and environ.get("OS_AUTH_TOKEN"):
        return ExistingToken(environ["OS_STORAGE_URL"], environ["OS_AUTH_TOKEN"])
    return _keystone(environ) if environ.get("OS_AUTH_URL") else None


def _directory_login(directory: ClusterDirectory, arguments: argparse.Namespace) -> tuple[Login, TlsTrust]:
    """Returns a login with the user's key from the cluster's own configuration, which the caller must be able to
    read."""
    if not directory.exists:
        raise CommandError(directory.describe_absence())
    if not directory.has_proxy:
        raise CommandError(f"{directory.root}: this node has no proxy; give --auth, --user and --key", code=USAGE)
    settings = _proxy_settings(directory.proxy_conf)
    users = UserFile.open(directory.proxy_conf, Fs()).users()
    found = next((user for user in users if arguments.user in (None, user.identity)), None)
    if found is None:
        known = ", ".join(user.identity for user in users) or "none"
        raise CommandError(f"{directory.root}: no user {arguments.user or ''}; known users: {known}", code=FAILED)
    url = local_url((settings.bind_ip, settings.bind_port or ROLE_PORTS["proxy-server"]), settings.cert_file)
    login = PasswordV1(f"{url}/auth/v1.0", found.identity, arguments.key or found.key)
    local_name = urlsplit(url).hostname or "", local_host(settings.bind_ip)
    return login, TlsTrust(settings.cert_file, local_name=local_name)


def _proxy_settings(path: Path) -> ServerSettings:
    """Reads only [DEFAULT], because a check of the pipeline would import the whole proxy. Raises ConfigError."""
    pairs = read_ini(path).pairs(DEFAULT)
    settings, invalid = ServerSettings.from_pairs({key: pairs[key] for key in ServerSettings.keys() if key in pairs})
    if invalid:
        raise ConfigError(with_location(invalid, str(path), DEFAULT))
    return settings


def _keystone(environ: Mapping[str, str]) -> KeystoneV3:
    project: dict[str, Any] = {}
    if environ.get("OS_PROJECT_ID"):
        project = {"id": environ["OS_PROJECT_ID"]}
    elif environ.get("OS_PROJECT_NAME"):
        project = {"name": environ["OS_PROJECT_NAME"], "domain": _domain(environ, "OS_PROJECT_DOMAIN")}
    missing = [name for name in ("OS_USERNAME", "OS_PASSWORD") if not environ.get(name)]
    if not project:
        missing.append("OS_PROJECT_NAME")
    if missing:
        raise CommandError(f"OS_AUTH_URL is set, but not {' and '.join(missing)}", code=USAGE)
    return KeystoneV3(
        environ["OS_AUTH_URL"],
        environ["OS_USERNAME"],
        environ["OS_PASSWORD"],
        project,
        _domain(environ, "OS_USER_DOMAIN"),
        environ.get("OS_REGION_NAME", ""),
    )


def _domain(environ: Mapping[str, str], name: str) -> dict[str, str]:
    """Returns the Keystone domain by ID if one is set, otherwise by name, and otherwise the default domain."""
    if environ.get(f"{name}_ID"):
        return {"id": environ[f"{name}_ID"]}
    if environ.get(f"{name}_NAME"):
        return {"name": environ[f"{name}_NAME"]}
    return {"id": "default"}
