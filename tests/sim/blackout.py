"""The mix `blackout`: all nodes lose their power right after a write, and its container must still list it.

No daemon runs before the listing is read. With random faults, a later write or a repair nearly always restores the row.
"""

import eventlet

from tests.sim.clients import ACCOUNT, CONTAINERS, OBJECTS, Clients
from tests.sim.history import Fate, History
from tests.sim.host import HOST
from tests.sim.world import World

_ERRORS_FORGOTTEN_S = 61.0


def play(world: World) -> list[str]:
    """Runs the scenario on a strongly consistent cluster, and returns the problems."""
    clients = Clients(world, History())
    clients.prepare()
    container, name = f"{ACCOUNT}/{HOST.random.choice(CONTAINERS)}", OBJECTS[0]
    write = clients.put(path=f"{container}/{name}", may_expire=False)
    if write.fate is not Fate.ACKNOWLEDGED:
        return [f"{container}/{name}: a write without faults got {write.status}"]
    for node in world.nodes:
        node.crash(has_power_cut=True)
    for node in world.nodes:
        node.start()
    eventlet.sleep(_ERRORS_FORGOTTEN_S)
    found = clients.ask(clients.any_proxy(), "GET", container, {})
    if found is None or found.status != 200 or name.encode() not in found.body:
        return [f"{container}: the listing got {found and found.status} and missed the acknowledged {write}"]
    return []
