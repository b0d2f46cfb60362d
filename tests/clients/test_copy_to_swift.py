"""OpenStack Swift itself as a target."""

from contextlib import ExitStack, closing

import pytest

from objstore.client.copying.connection import swift_account
from objstore.client.copying.targets import open_target
from objstore.core.bucket_replication.targets import SWIFT, ReplicationTarget
from tests.clients import swift_peer
from tests.support.copying import MemoryLedger, MemorySource
from tests.support.ports import PortBlock

pytestmark = [pytest.mark.cluster, pytest.mark.long]


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        peer = stack.enter_context(swift_peer.running(tmp_path_factory.mktemp("swift") / "peer", ports, ""))
        yield ReplicationTarget("swift", SWIFT, peer.auth_url, swift_peer.USER, swift_peer.KEY)


@pytest.mark.parametrize("container", ["versioned", "plain"])
def test_objects_large_objects_and_deletions_arrive(record, container):
    account, source, path = swift_account(record), MemorySource(), f"/{container}/é k"
    with closing(account.session), closing(open_target(record, container, MemoryLedger())) as target:
        account.put(f"/{container}", headers={"X-Versions-Enabled": "true"} if container == "versioned" else {})

        def copy(change):
            """Returns the current body afterwards, or None."""
            results = target.apply([change], source) + target.apply([change], source)
            assert [each.outcome.value for each in results] == ["applied", "present"], results
            return account.head(path) and account.get(path).body

        small = source.put("é k", b"small", headers={"content-type": "text/x-poem"}, metadata={"colour": "grün"})
        assert copy(small) == b"small"
        assert {"content-type": "text/x-poem", "x-object-meta-colour": "grün"}.items() <= account.head(path).items()
        large = source.put("é k", parts=[b"ab", b"cde"])
        assert copy(large) == b"abcde"
        marker = source.mark("é k")
        assert copy(marker) is None
        assert copy(source.remove(marker)) == b"abcde"
        assert copy(source.remove(large)) == b"small"
        assert [each.etag for each in target.listing()] == [small.etag]
        assert list(account.objects(f"{container}_segments")) == []
