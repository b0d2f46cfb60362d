"""The supervisor's command that opens a running cluster to other machines (cluster/formation/opening.py).

The new addresses are bound before the rings name them. A proxy that loads these rings before the reload is therefore
not refused, and its requests wait for the new servers. The old servers keep running until the old proxies have ended.
"""

from objstore.admin.node import daemons
from objstore.admin.node.checks import all_problems
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.opening import commit_opening, finish_opening, plan_opening
from objstore.cluster.formation.readdressing import finish_readdressing
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.state.members import ip_of
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import CannotListen
from objstore.runtime.process.control import Message
from objstore.runtime.process.supervisor import CannotStart, Supervisor

_ERRORS = (ChangeRefused, ConfigError, DomainError, OSError)


def open_cluster(directory: ClusterDirectory, supervisor: Supervisor, message: Message) -> Message:
    """Commits the opening and reloads, unless that has been done. A refusal changes nothing."""
    if presence.exists(directory.members_file):
        return supervisor.reload()
    try:
        if problems := all_problems(directory)[0]:
            raise ChangeRefused(*problems)
        fields = Fields(message, "request")
        opening = plan_opening(directory, ip_of(fields), fields.number("agent_port"), fields.number("weight", 1))
        supervisor.reserve(opening.addresses)
        commit_opening(directory, opening, Fs())
    except (*_ERRORS, CannotListen) as error:
        return {"ok": False, "error": str(error)}
    # A replicator with the old address would not find its drive in the new rings. It would take the drive for a
    # handoff, send the data to that very drive under its new address, and then remove it.
    supervisor.kill_role(daemons.ROLE)
    return supervisor.reload()


def finish_pending(directory: ClusterDirectory) -> None:
    """Carries out a committed opening or change of addresses. Every start and reload calls this first.

    Raises CannotStart.
    """
    changes = {"opening the cluster to other machines": finish_opening, "changing addresses": finish_readdressing}
    for what, finish in changes.items():
        try:
            finish(directory, Fs())
        except _ERRORS as error:
            raise CannotStart([f"cannot finish {what}: {error}; correct that, and start it again"]) from None
