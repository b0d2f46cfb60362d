import itertools

import pytest

from tests.support.importing import NEW, OLD, Importer, import_cluster, ok, s3_client

_numbers = itertools.count()


@pytest.fixture(scope="package")
def cluster(tmp_path_factory):
    cluster = import_cluster(tmp_path_factory.mktemp("import") / "cluster", nodes=3, replicas=3)
    cluster.configure("filter:s3api", "max_bucket_listing", 50)
    with cluster:
        yield cluster


@pytest.fixture
def old(cluster):
    return s3_client(cluster.address, OLD)


@pytest.fixture
def new(cluster):
    return s3_client(cluster.address, NEW)


@pytest.fixture
def name():
    return f"bucket-{next(_numbers)}"


@pytest.fixture
def run(cluster, old, name, tmp_path):
    """Imports the bucket `name` as `name`-copy."""
    ok(old.put(f"/{name}"))
    importer = Importer(cluster, cluster.endpoint, tmp_path)

    def run(*arguments, code=0, source=cluster.endpoint):
        importer.source = source
        return importer(f"{name}={name}-copy", "--state", tmp_path / "state", *arguments, code=code)

    def rehearsed(code=0):
        return importer.rehearsed(f"{name}={name}-copy", "--state", tmp_path / "state", code=code)

    run.rehearsed = rehearsed
    return run
