"""A filter that is built from the handlers of release e876efb6 still keeps versions."""

import importlib
import json

import pytest

from objstore.core.names import client_path
from objstore.http.wsgi.environ import INFO
from objstore.middleware.objects.symlink import Symlink, SymlinkSettings
from objstore.runtime.clock import SystemClock
from tests.support.object_filters import FilteredClient
from tests.support.storage_nodes import ProxyClient

pytestmark = pytest.mark.both_formats


def released(module, name):
    with pytest.deprecated_call():
        return getattr(importlib.import_module(f"objstore.middleware.objects.versioning.{module}"), name)


def client_of(proxy, handler):
    def app(environ, start_response):
        path = client_path(environ["PATH_INFO"])
        return handler(environ, start_response, path, environ[INFO].container(environ, path.account, path.container))

    return ProxyClient(proxy.app.at_the_edge(app))


@pytest.mark.parametrize("is_s3", [False, True])
def test_the_handlers_for_versions(nodes, is_s3):
    proxy = nodes.proxy()
    site, inner = FilteredClient(proxy), Symlink(proxy.app, SymlinkSettings())
    container = site.new_container({"x-versions-enabled": "true"})
    handler = released("objects", "ObjectVersions")(inner, SystemClock())
    if is_s3:
        handler = released("s3_objects", "S3ObjectVersions")(inner, handler)
    client, name = client_of(proxy, handler), f"{container}/o"
    ids = [client.put(name, body=body).headers["x-object-version-id"] for body in (b"one", b"two")]
    assert (client.get(name).body, site.get(name, query=f"version-id={ids[0]}").body) == (b"two", b"one")
    assert client.delete(name, query=f"version-id={ids[1]}").status == 204
    assert site.get(name).status == (200 if is_s3 else 404)


def test_the_handler_for_archives(nodes):
    proxy = nodes.proxy()
    site = FilteredClient(proxy)
    container, archive = site.new_container(), site.new_container()
    legacy = released("legacy", "LegacyVersions")(proxy.app, SystemClock())
    client = client_of(proxy, lambda *arguments: legacy.put(*arguments, archive.rpartition("/")[2]))
    assert [client.put(f"{container}/o", body=body).status for body in (b"one", b"two")] == [201, 201]
    assert [row["bytes"] for row in json.loads(site.get(archive, query="format=json").body)] == [3]
