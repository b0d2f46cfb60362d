"""Of two overlapping PUTs with one timestamp, an object server accepts only the first, unless they are the same."""

from contextlib import closing

import pytest

from objstore.core.wire.consistency.promise import WriteOrder
from tests.support.fragments import erasure_node, fragment_metadata
from tests.support.object_server import FakeBody
from tests.support.packed import write_only_files

PATH = "/sdb1/0/AUTH_a/c/o"


class OvertakenBody(FakeBody):
    """A body that arrives only after another request has been served."""

    def __init__(self, content, other_request):
        super().__init__([content])
        self._waiting = [other_request]

    def readinto(self, buffer):
        while self._waiting:
            assert self._waiting.pop()().status == 201
        return super().readinto(buffer)


@pytest.mark.parametrize(("second", "status"), [(b"first", 201), (b"other", 409)])
@pytest.mark.parametrize("order", [WriteOrder.BY_DATE, WriteOrder.LAST])
@pytest.mark.parametrize("policy", ["0", "1"])
@pytest.mark.parametrize("is_file", [False, True], ids=["record", "file"])
def test_a_put_does_not_replace_one_that_has_overtaken_it(
    tmp_path, monkeypatch, policy, is_file, order, second, status
):
    if is_file:
        write_only_files(monkeypatch)
    node = erasure_node(tmp_path)
    common = {"x-backend-storage-policy-index": policy, "x-timestamp": "1795238300.00000"}

    def put(content, body):
        own = {"content-type": "a/b", "content-length": "5", **dict(order.headers)}
        coded = fragment_metadata(1, content) | {"x-backend-no-commit": "True"} if policy == "1" else {}
        return node.call("PUT", PATH, common | own | coded, body)

    with closing(node.app):
        assert put(second, OvertakenBody(second, lambda: put(b"first", b"first"))).status == status
        assert node.call("GET", PATH, common | {"x-backend-fragment-preferences": "[]"}).body == b"first"
