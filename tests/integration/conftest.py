"""Fixtures shared by the integration tests, which run servers in the process of pytest."""

import pytest

from tests.support.capabilities import restore_capabilities  # noqa: F401
from tests.support.inline_drives import inline_drives  # noqa: F401
from tests.support.packed import lower_threshold
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Storage servers for a whole module. A test that stops or damages some makes its own."""
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as running:
        yield running


@pytest.fixture(scope="module")
def low_threshold():
    """Bodies above 64 KiB are streamed and stored as files."""
    with pytest.MonkeyPatch.context() as patch:
        lower_threshold(patch)
        yield
