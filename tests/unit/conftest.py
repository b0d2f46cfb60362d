"""Fixtures shared by the unit tests of several packages."""

import pytest

from objstore.http.wsgi import capabilities


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Storage servers for a whole module. A test that stops or damages some makes its own."""
    # Here, because it imports most of the product: tests of small things start at once without it.
    from tests.support.storage_nodes import StorageNodes

    with StorageNodes(tmp_path_factory.mktemp("nodes")) as running:
        yield running


@pytest.fixture(scope="module", autouse=True)
def _restore_capabilities():
    """Filters register in a table that belongs to the process, and the S3 filter reads it. Without this fixture, the
    pipelines of one module would change the results of the next."""
    public = capabilities._registry._public
    before = set(public)
    yield
    for section in set(public) - before:
        del public[section]
