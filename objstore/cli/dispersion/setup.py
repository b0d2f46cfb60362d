"""The setup that both dispersion tools share: options, dispersion.conf, the cluster, a client and the policies."""

import argparse
from dataclasses import dataclass
from pathlib import Path

from objstore.cli.terminal import CommandError
from objstore.client.account import Account
from objstore.client.connections import TlsTrust
from objstore.client.login import PasswordV1
from objstore.client.session import Session
from objstore.core.policy import Policy
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.ring.model import Ring
from objstore.runtime.config.cluster import Cluster, load_cluster
from objstore.runtime.config.dispersion import DispersionSettings, load_dispersion

DEFAULT_CONF = Path("/etc/swift/dispersion.conf")


@dataclass(frozen=True, slots=True)
class DispersionSetup:
    """The configuration of a dispersion run.

    policies: The policies whose object rings are sampled.
    containers, objects: Whether each kind of sample is included.
    """

    settings: DispersionSettings
    cluster: Cluster
    account: Account
    policies: tuple[Policy, ...]
    containers: bool
    objects: bool

    def ring(self, name: str) -> Ring:
        """Loads a ring by name. Raises CommandError."""
        try:
            return load(self.cluster.swift_dir / f"{name}.ring.gz")
        except RingFileError as error:
            raise CommandError(str(error)) from None


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "conf", nargs="?", type=Path, default=DEFAULT_CONF, help=f"configuration file (default: {DEFAULT_CONF})"
    )
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--container-only", action="store_true", help="skip objects")
    only.add_argument("--object-only", action="store_true", help="skip containers")
    parser.add_argument(
        "-P", "--policy-name", metavar="NAME", help="only objects of this policy (default: all policies)"
    )
    parser.add_argument("--insecure", action="store_true", help="do not verify the proxy's certificate")


def load_setup(
    arguments: argparse.Namespace, *, containers: str, objects: str, with_deprecated: bool
) -> DispersionSetup:
    """Loads the configuration. Raises ConfigError or CommandError.

    containers, objects: The names of the settings that enable each kind of sample.
    """
    settings = load_dispersion(arguments.conf)
    cluster = load_cluster(Path(settings.swift_dir))
    login = PasswordV1(settings.auth_url, settings.auth_user, settings.auth_key)
    trust = TlsTrust(is_insecure=arguments.insecure or settings.keystone_api_insecure)
    return DispersionSetup(
        settings,
        cluster,
        Account(Session(login, trust, settings.retries)),
        _policies(cluster, arguments.policy_name, with_deprecated),
        containers=getattr(settings, containers) and not arguments.object_only,
        objects=getattr(settings, objects) and not arguments.container_only,
    )


def _policies(cluster: Cluster, name: str | None, with_deprecated: bool) -> tuple[Policy, ...]:
    """Returns the named policy, or all policies with the default first."""
    policies = cluster.policies
    if name is not None:
        policy = policies.by_name(name)
        if policy is None:
            raise CommandError(f"{cluster.swift_dir}/swift.conf has no policy named {name!r}")
        return (policy,)
    found = [policy for policy in policies if with_deprecated or not policy.is_deprecated]
    return tuple(sorted(found, key=lambda policy: (policy is not policies.default, policy.index)))
