"""The container-sharder is killed or stalls after each of its requests, while clients write and a drive is lost.

Another node then finishes the change. Every listing must have exactly the acknowledged writes of each client.
"""

import itertools
import json
import random
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from objstore.runtime import green
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually

ROOT = "AUTH_a/c"
PATH = f"/v1/{ROOT}"
CHANGES = {
    "root": (None, 12, 10),
    "split": (["00"], 13, 14),
    "merge": (["00", "01", "05"], 12, 15),
}
"""The bounds from which each change starts, the number of names that makes it due, and its requests with an effect."""
CASES = [(change, count) for change, (*_, total) in CHANGES.items() for count in range(1, total + 1)]
EFFECTS = ("replace", "create", "publish", "copy", "retire")


class Interrupted:
    """Wraps the registers or the peers of a daemon, and calls after() when a request with an effect has returned."""

    def __init__(self, inner, after):
        self._inner, self._after = inner, after

    def __getattr__(self, name):
        def call(*arguments, **options):
            result = getattr(self._inner, name)(*arguments, **options)
            if name in EFFECTS:
                self._after()
            return result

        return call


class Writer:
    """Creates and deletes one name at a time beside the fixed ones, and checks a listing after each write."""

    def __init__(self, proxy, fixed, seed):
        self.proxy, self.fixed, self.suffix, self.chance = proxy, fixed, f"-{seed}", random.Random(seed)
        self.is_stopping = False

    def run(self):
        while not self.is_stopping:
            name = self.chance.choice(self.fixed) + self.suffix
            for method, status, own in (("PUT", 201, [name]), ("DELETE", 204, [])):
                assert self.proxy.request(method, f"{PATH}/{name}").status == status
                seen = [each for each in listed(self.proxy) if "-" not in each or each.endswith(self.suffix)]
                assert seen == sorted(self.fixed + own)


def listed(proxy):
    answer = proxy.get(PATH)
    assert answer.status == 200
    return [row["name"] for row in json.loads(answer.body)]


@contextmanager
def writing(proxy, fixed):
    writers = [Writer(proxy, fixed, seed) for seed in range(2)]
    tasks = [green.spawn(each.run) for each in writers]
    try:
        yield
    finally:
        for each in writers:
            each.is_stopping = True
        for task in tasks:
            task.join()


@pytest.mark.long
@pytest.mark.parametrize(("change", "effect_count"), CASES)
def test_another_node_finishes_the_change_and_the_stalled_one_does_no_harm(tmp_path, change, effect_count):
    bounds, name_count, _ = CHANGES[change]
    fixed = [f"{number:02}" for number in range(name_count)]
    with StorageNodes(tmp_path) as nodes:
        proxy = nodes.proxy()
        with closing(ShardWorld(nodes, proxies=[proxy], takeover_time=0)) as world:
            assert proxy.put(PATH).status == 201
            assert {proxy.put(f"{PATH}/{name}").status for name in fixed} == {201}
            if bounds:
                world.split(ROOT, bounds)
            before = {each.name for each in world.map(ROOT).listed}
            primaries = [node.id for node in world.peers.place(ROOT)[1]]
            daemon, effects = world.daemons[primaries[0]], itertools.count(1)
            has_stalled, may_continue, has_ended = [], [], []

            def stall():
                if next(effects) == effect_count:
                    has_stalled.append(True)
                    eventually(lambda: may_continue, "the other nodes have finished", 120)

            def has_other_shards():
                return {each.name for each in world.map(ROOT).listed} != before

            def run_first():
                while not has_stalled and not (has_other_shards() and world.map(ROOT).is_settled):
                    world.run(without=set(range(nodes.node_count)) - {primaries[0]})
                    green.sleep(0.01)
                has_ended.append(True)

            def is_changed():
                world.settle(without=primaries[:1])
                return has_other_shards()

            wrapped = {name: Interrupted(getattr(world, name), stall) for name in ("peers", "registers")}
            daemon.steps = replace(world.steps, **wrapped)
            with writing(proxy, fixed):
                first = green.spawn(run_first)
                eventually(lambda: has_stalled or has_ended, "the first node has stalled", 120)
                assert has_stalled, f"the change has only {next(effects) - 1} requests with an effect"
                nodes.unplug(effect_count % nodes.node_count)
                eventually(is_changed, "another node has finished the change", 120)
                world.finish(ROOT)
                world.merge(ROOT, 0, None)
                may_continue.append(True)
                first.join()
            world.settle()
            assert world.map(ROOT).is_settled
            assert listed(proxy) == fixed
            eventually(lambda: proxy.head(PATH).headers["x-container-object-count"] == str(name_count), "exact counts")
