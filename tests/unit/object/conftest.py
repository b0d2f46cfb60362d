"""Fixtures shared by the tests of the object server."""

import pytest

from tests.support.packed import write_only_files


@pytest.fixture
def only_files(monkeypatch):
    """Small objects are stored as files too, so that a test can damage them."""
    write_only_files(monkeypatch)
