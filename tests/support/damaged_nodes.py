"""Damages the drives of in-process storage nodes. Paths are account/container, or account/container/object."""

from contextlib import closing

from objstore.ring.formats.ring_file import load
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.connection import connect
from objstore.storage.engines import EngineContext, engines_for
from tests.support.databases import account_databases, container_databases
from tests.support.live_databases import when_unlocked


def damage_database(nodes, path, statement, values=(), *, count=None):
    """Changes the first replicas of a database, or all. As with damaged bytes, no trigger notices the change."""
    kind = "container" if "/" in path else "account"
    partition, hash_hex, primaries = _place(nodes, kind, path)
    with closing(container_databases() if kind == "container" else account_databases()) as databases:
        for node in primaries[:count]:
            database = databases.at(f"{nodes.device_root(node.id)}/sd{node.id}", str(partition), hash_hex)
            database.flush()
            with closing(when_unlocked(connect, database.files()[-1])) as connection:
                when_unlocked(connection.execute, "BEGIN EXCLUSIVE")
                triggers = connection.execute("SELECT name, sql FROM sqlite_master WHERE type = 'trigger'").fetchall()
                for name, _ in triggers:
                    connection.execute(f"DROP TRIGGER {name}")
                connection.execute(statement, values)
                assert connection.changes() > 0
                for _, sql in triggers:
                    connection.execute(sql)
                connection.execute("COMMIT")


def damage_row(nodes, path, change, *, count=None):
    """Applies an assignment such as `size = 5` to an object's row, or removes the row if `change` is None."""
    account, container, name = path.split("/", 2)
    statement = "DELETE FROM object" if change is None else f"UPDATE object SET {change}"
    damage_database(nodes, f"{account}/{container}", f"{statement} WHERE name = ?", (name,), count=count)


def lose_object(nodes, path):
    """Removes all copies of an object in the default policy without a tombstone, as their quarantine does."""
    cluster = load_cluster(nodes.directory)
    partition, hash_hex, primaries = _place(nodes, "object", path)
    for node in primaries:
        devices, powers = Devices(nodes.device_root(node.id), False), part_powers(nodes.directory, cluster.policies)
        context = EngineContext(devices, cluster.secrets, SystemClock(), Fs(), part_power=powers)
        handle = engines_for(cluster.policies, context)[0].partition(f"sd{node.id}", 0, str(partition))
        stored = [each for each in handle.inventory(hash_hex[-3:]) if each.hash_hex == hash_hex]
        assert handle.remove_confirmed(hash_hex[-3:], stored, None) == 1


def _place(nodes, kind, path):
    ring = load(nodes.directory / f"{kind}.ring.gz")
    hash_hex = load_cluster(nodes.directory).secrets.hash_path(*path.split("/", 2))
    partition = ring.partition(bytes.fromhex(hash_hex))
    return partition, hash_hex, ring.primaries(partition)
