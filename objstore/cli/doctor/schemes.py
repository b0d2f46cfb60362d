"""The doctor's check that no node offers plain HTTP to the network while another one serves HTTPS."""

from collections.abc import Iterator
from contextlib import suppress

from objstore.admin.fan_out import query_other_nodes
from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import proxy_exposure
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import ConfigError

_DEADLINE_S = 3.0


def scheme_warnings(directory: ClusterDirectory) -> Iterator[DoctorFinding]:
    """Compares this node with those that respond."""
    with suppress(ConfigError, DomainError):  # The checks of the configuration report this.
        if not is_multi_node(directory):
            return
        found = query_other_nodes(directory, lambda client, node: client.report(node, "proxy").plain(), _DEADLINE_S)
        reports = sorted({connect(directory).me.name: proxy_exposure(directory), **found.good}.items())
        secure = [name for name, report in reports if report.get("is_https")]
        exposed = [name for name, report in reports if report.get("is_public") and not report.get("is_https")]
        if secure and exposed:
            yield DoctorFinding(
                "tls",
                f"the store uses HTTPS on {', '.join(secure)}, but plain HTTP with the same keys on "
                f"{', '.join(exposed)}",
                "restart each such node once with --tls-cert and --tls-key, or with --tls-self-signed",
            )
