"""A fixture for suites that build pipelines in the process of pytest."""

import pytest

from objstore.http.wsgi import capabilities


@pytest.fixture(scope="module", autouse=True)
def restore_capabilities():
    """Filters register in a table that belongs to the process, and the S3 filter reads it. Without this fixture, the
    pipelines of one module would change the results of the next."""
    public = capabilities._registry._public
    before = set(public)
    yield
    for section in set(public) - before:
        del public[section]
