"""Every object of a bulk deletion is counted once, however the proxy ends its request."""

import json

import pytest

from objstore.client.account import ListingEntry
from objstore.client.transfer.removal import Remover
from tests.support.scripted_swift import Answer

NAMES = ("a", "b c", "d", "e", "f")


def report(deleted=0, missing=0, errors=(), status="200 OK"):
    failures = [[name, "403 Forbidden"] for name in errors]
    found = {"Number Deleted": deleted, "Number Not Found": missing, "Errors": failures, "Response Status": status}
    return Answer(200, json.dumps(found).encode())


@pytest.mark.parametrize(
    ("script", "deleted", "failed"),
    [
        ([report(3, errors=["/c/b%20c", "/c/e"])], 3, ["b c", "e"]),
        ([report(1, errors=["/c/b%20c"], status="400 Bad Request"), report(2, errors=["/c/e"])], 3, ["b c", "e"]),
        ([report(1, errors=["/c/b%20c"], status="400 Bad Request"), Answer(403)], 1, NAMES[1:]),
        ([Answer(403)], 0, NAMES),
        ([report()], 0, NAMES),
        ([Answer(503), report(2, missing=3)], 5, []),
    ],
    ids=["some fail", "aborted", "aborted and refused", "refused", "no effect", "retried"],
)
def test_the_result_accounts_for_every_name(proxy, account, script, deleted, failed):
    proxy.script = [Answer(200, b'{"bulk_delete": {}}'), *script]
    (job,) = Remover(account, {}).jobs("c", [ListingEntry(name) for name in NAMES])
    result = job.do()
    assert (result.size_bytes, [name for name, _ in result.failures]) == (deleted, [f"s3://c/{x}" for x in failed])


@pytest.mark.parametrize(("status", "is_with_segments"), [(204, True), (404, False), (403, False)])
def test_the_parts_of_a_multipart_object_are_deleted_where_swift_may_have_stored_them(
    proxy, account, status, is_with_segments
):
    proxy.script = [
        Answer(200, b'{"bulk_delete": {}, "removal_check": {}}'),
        lambda request: Answer(status) if request.command == "HEAD" else report(1 if is_with_segments else 2),
    ]
    rows = [ListingEntry(name, is_manifest=True, is_multipart=True) for name in "ab"]
    assert sum(job.do().size_bytes for job in Remover(account, {}).jobs("c", rows)) == 2
    assert sum("multipart-manifest=delete" in target for _, target, _ in proxy.requests) == 2 * is_with_segments
    assert [target for method, target, _ in proxy.requests if method == "HEAD"] == ["/v1/AUTH_x/c%2Bsegments"]
