"""A streamed body bypasses the page cache as soon as a drive's share is too large to be packed."""

import pytest

from objstore.core.policy import ErasureScheme
from objstore.runtime.disk.fs import Fs
from tests.support.storage_nodes import StorageNodes


@pytest.mark.parametrize("scheme", [None, ErasureScheme(2, 1)], ids=["replicas", "fragments"])
def test_every_drive_tries_direct_io_for_a_body_of_a_few_megabytes(tmp_path, monkeypatch, scheme):
    switches, switch, body = [], Fs.set_direct_io, bytes(range(251)) * 12_000
    monkeypatch.setattr(Fs, "set_direct_io", lambda fs, fd, is_on: switches.append(is_on) or switch(fs, fd, is_on))
    with StorageNodes(tmp_path, nodes=3, scheme=scheme) as nodes:
        proxy = nodes.proxy()
        path = f"{proxy.new_container()}/o"
        assert proxy.put(path, body=body).status == 201
        assert switches.count(True) == 3 and proxy.get(path).body == body
