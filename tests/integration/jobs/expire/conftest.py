"""The expirer's tests use the servers of the object passes."""

from tests.integration.object.passes.conftest import nodes, only_files  # noqa: F401
