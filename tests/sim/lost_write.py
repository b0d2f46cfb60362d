"""The mix `lost-write`: a drive loses an acknowledged write that only one other primary has, and that one stops.

A read can then reach only the primary that missed the write and the one that lost it. It must fail rather than return
the earlier version, so the drive must notice its loss. Random faults rarely meet before a client writes the name again.
"""

import eventlet

from tests.sim.clients import ACCOUNT, CONTAINERS, OBJECTS, Clients
from tests.sim.history import Fate, History
from tests.sim.host import HOST
from tests.sim.stores import PackedStore
from tests.sim.world import World

_ERRORS_FORGOTTEN_S = 61.0


def play(world: World) -> list[str]:
    """Runs the scenario on a strongly consistent cluster, and returns the problems."""
    clients, ring = Clients(world, History()), world.ring("object")
    clients.prepare()
    names = HOST.random.choice(CONTAINERS), HOST.random.choice(OBJECTS)
    path = "/".join((ACCOUNT, *names))
    homes = {node.device.ip for node in ring.primaries(ring.partition(world.secrets.digest("AUTH_a", *names)))}
    behind, victim, silent = HOST.random.sample([node for node in world.nodes if node.ip in homes], 3)
    clients.put(path=path, may_expire=False)
    behind.crash(has_power_cut=False)
    write = clients.put(path=path, may_expire=False)
    behind.start()
    if write.fate is not Fate.ACKNOWLEDGED:
        return [f"{path}: a write with two of three primaries got {write.status}"]
    victim.crash(has_power_cut=False)
    for disk in victim.disks:
        if isinstance(victim.store, PackedStore):
            victim.store.lose_records(victim.root / disk, HOST.random)
        else:
            victim.empty(disk)
    victim.start()
    silent.crash(has_power_cut=False)
    eventlet.sleep(_ERRORS_FORGOTTEN_S)
    found = clients.ask(clients.any_proxy(), "GET", path, {})
    if found is not None and found.status < 500 and (found.status, found.body) != (200, write.content):
        return [f"{path}: a read got {found.status} and missed the acknowledged {write}"]
    return []
