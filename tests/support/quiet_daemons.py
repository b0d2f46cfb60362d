"""Settings for the clusters of the API suites, which create hundreds of containers and never lose a replica."""


def quiet_daemons(cluster):
    """Stops the replicators and container sync from visiting every database twice a minute. Call it before start()."""
    for kind in ("account", "container", "object"):
        cluster.configure(f"{kind}-replicator", "interval", 3600, kind=kind)
    cluster.configure("container-sync", "interval", 3600, kind="container")
