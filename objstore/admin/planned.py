"""A drive change that is planned and then applied, either in a local directory or through a remote console."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Protocol

from objstore.admin import drive_changes
from objstore.admin.drive_changes import ChangeRequest, ResolvedChange
from objstore.admin.remote.client import ConsoleClient
from objstore.admin.rings import RingAdmin
from objstore.cluster.rebalance.changes import NodeAddress, address_from_json
from objstore.cluster.rebalance.plan import ChangePlan, plan_from_json
from objstore.cluster.strict_json import Fields

_NODES_MAX = 10_000


@dataclass(frozen=True, slots=True)
class PlannedChange:
    """The plan of a change.

    nodes: The address of each node, by name.
    needs_up: Further steps start only while `objstore up` is running.
    """

    plan: ChangePlan
    nodes: Mapping[str, NodeAddress]
    needs_up: bool = False


class AnyChange(Protocol):
    """A local or remote change. `where` is the argument with which commands name the cluster."""

    @property
    def where(self) -> str: ...

    def plan(self) -> PlannedChange:
        """Returns the plan without changing anything."""
        ...

    def prepare(self) -> None:
        """Prepares the new drive. The caller does this before any other part of the change."""
        ...

    def apply(self, version: int) -> int:
        """Applies the change that was planned for this ring version and returns the new version.

        Raises VersionConflict or ChangeRefused. After any other error the change may have been applied, so the caller
        must check the rings.
        """
        ...


@dataclass(frozen=True, slots=True)
class LocalChange:
    """A change to the cluster in a local directory. `author` is recorded in the journal."""

    rings: RingAdmin
    wanted: ResolvedChange
    author: str

    @property
    def where(self) -> str:
        return str(self.rings.directory.root)

    def plan(self) -> PlannedChange:
        plan = self.rings.planner().plan(self.wanted.change, self.wanted.usage)
        plan = replace(plan, notes=(*plan.notes, *self.wanted.notes))
        return PlannedChange(plan, self.rings.nodes, needs_up=self.rings.client is None)

    def prepare(self) -> None:
        if self.wanted.prepare is not None:
            self.wanted.prepare()

    def apply(self, version: int) -> int:
        return drive_changes.apply(self.rings, self.wanted, version, self.author)


@dataclass(frozen=True, slots=True)
class RemoteChange:
    console: ConsoleClient
    request: ChangeRequest

    @property
    def where(self) -> str:
        return self.console.address

    def plan(self) -> PlannedChange:
        return self.console.request(_planned, "POST", "drive-plans", fields=self.request.to_json())

    def prepare(self) -> None:
        """Does nothing, because the console prepares the drive before it applies the change."""

    def apply(self, version: int) -> int:
        fields = {**self.request.to_json(), "version": version}
        return self.console.request(lambda response: response.number("version"), "POST", "drive-changes", fields=fields)


def _planned(response: Fields) -> PlannedChange:
    nodes = [address_from_json(each.plain()) for each in response.objects("nodes", _NODES_MAX)]
    return PlannedChange(plan_from_json(response.plain()["plan"]), {node.name: node for node in nodes})
