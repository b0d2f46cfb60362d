"""The pytest fixtures of objstore.testing. pytest loads this module in every run, so it imports as little as it can."""

from collections.abc import Iterator

import pytest

lazy from objstore.testing import TemporaryStore, temporary_store


def _store() -> Iterator[TemporaryStore]:
    """A running objstore with the attributes endpoint, access_key, secret_key, boto3_arguments and environ."""
    with temporary_store() as store:
        yield store


objstore_server = pytest.fixture(_store, scope="session", name="objstore_server")
fresh_objstore_server = pytest.fixture(_store, name="fresh_objstore_server")
