"""A cluster of real processes whose policies use the memory engine.

Only an object server's own process can see its objects. A filter in that server's pipeline therefore runs the node's
object replicator and auditor there. The copies in the node's daemon process find nothing, and run only once.
"""

from dataclasses import replace
from pathlib import Path

from objstore.admin.node import daemons
from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.cluster.local.servers import read_server
from objstore.runtime import green
from objstore.runtime.config.inifile import read_ini
from tests.support.cluster import Cluster

DAEMONS = ("object-replicator", "object-auditor")


def use_memory_engine(cluster: Cluster, interval_s: float) -> None:
    """Configures a cluster that has not started yet. interval_s is the pause between the daemons' passes."""
    directory = cluster.init().directory
    cluster.use_engine("egg:objstore#testing.memory")
    ini = read_ini(directory.server_conf(directory.node_names()[0], "object"))
    pipeline = ini.entries("pipeline:main")["pipeline"].value
    cluster.configure("pipeline:main", "pipeline", f"daemons {pipeline}", kind="object")
    cluster.configure("filter:daemons", "paste.filter_factory", f"{__name__}:filter_factory", kind="object")
    cluster.configure("filter:daemons", "pause", interval_s, kind="object")
    cluster.configure("filter:daemons", "node_directory", "%(here)s", kind="object")
    for name in DAEMONS:
        cluster.configure(name, "interval", 3600, kind="object")


def object_files(cluster: Cluster) -> list[Path]:
    """Returns everything inside the partition directories of objects. The memory engine creates none."""
    return list(cluster.directory.nodes.glob("*/*/objects*/*/*"))


def filter_factory(global_conf, pause, node_directory):
    """Returns a filter that starts the daemons with the first request, and so in the worker process."""
    tasks = []

    def start():
        server = read_server(Path(node_directory, "object-server.conf"), "object-server", Path(node_directory).name)
        for plan in daemons.plans([server], DAEMONS):
            runner = daemons.runner(replace(plan, settings=replace(plan.settings, interval=float(pause))))
            tasks.append(green.spawn(runner.run_forever, EVERYTHING))

    def wrap(app):
        def serve(environ, start_response):
            if not tasks:
                tasks.append(green.spawn(start))
            return app(environ, start_response)

        return serve

    return wrap
