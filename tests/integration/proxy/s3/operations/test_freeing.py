"""DeleteObjects sends its keys together, and the servers remove the files of the objects after the response."""

from objstore.http.wsgi.write_channel import Lanes
from objstore.object.handlers import freeing
from objstore.storage.packed import superseded
from objstore.storage.packed.records import BODY_BYTES_MAX
from tests.support.storage_nodes import eventually


def test_the_servers_remove_the_files_after_the_response_without_a_daemon(nodes, s3, bucket, monkeypatch):
    def file_count():
        return len(list(nodes.directory.glob("**/objects/*/???/*/*.data")))

    monkeypatch.setattr(superseded, "SPARE_SHARE", 0)
    before, is_allowed, run = file_count(), [], freeing.FileFreeing._free

    def run_when_allowed(*given):
        eventually(lambda: is_allowed, "the response has been checked", 600)
        run(*given)

    monkeypatch.setattr(freeing.FileFreeing, "_free", run_when_allowed)
    assert [s3("PUT", bucket, key, body=bytes(BODY_BYTES_MAX + 1)).status for key in "abc"] == [200] * 3
    eventually(lambda: file_count() == before + 9, "every replica has its file")
    assert s3.delete_many(bucket, [("a", ""), ("b", "")]).texts("Key") == ["a", "b"]
    assert (file_count(), s3("GET", bucket, "a").status) == (before + 9, 404)
    is_allowed.append(True)
    eventually(lambda: file_count() == before + 3, "only the remaining object has files")


def test_a_hundred_keys_share_their_batches(nodes, s3, bucket, monkeypatch):
    keys = [(f"k{number}", "") for number in range(100)]
    s3.delete_many(bucket, keys[:8])  # This opens the channels.
    lanes, submit = [], Lanes.submit
    monkeypatch.setattr(Lanes, "submit", lambda own, lane, records: (lanes.append(lane), submit(own, lane, records)))
    assert len(s3.delete_many(bucket, keys).texts("Deleted")) == 100
    of_objects = [lane for lane in lanes if not lane.startswith("/")]
    assert 0 < len(of_objects) <= 2 * nodes.node_count
