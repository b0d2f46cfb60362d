"""The pytest fixtures of objstore.testing. pytest loads this module in every run, so it imports as little as it can."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from objstore.testing import TemporaryStore


def _store() -> Iterator[TemporaryStore]:
    """A running objstore with the attributes endpoint, access_key, secret_key, boto3_arguments and environ."""
    from objstore.testing import temporary_store

    with temporary_store() as store:
        yield store


objstore_server = pytest.fixture(_store, scope="session", name="objstore_server")
fresh_objstore_server = pytest.fixture(_store, name="fresh_objstore_server")
