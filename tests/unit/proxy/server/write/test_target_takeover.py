"""Which server takes over the update targets of a server that fails during a write."""

import pytest

from objstore.backend.peers.exchange import BackendRequest
from objstore.proxy.server.write.target_takeover import takeover_request, unserved_targets


def sent(*shares, kind="Container"):
    """A request per slot that names these targets: "b" is the device, and the host's name."""
    return [
        BackendRequest(
            "PUT",
            "/0/a/c/o",
            [
                ("X-Timestamp", "1"),
                *(
                    [
                        (f"X-{kind}-Partition", "7"),
                        (f"X-{kind}-Host", ",".join(f"{name}:1" for name in share)),
                        (f"X-{kind}-Device", ",".join(share)),
                    ]
                    if share
                    else []
                ),
            ],
        )
        for share in shares
    ]


@pytest.mark.parametrize(
    ("shares", "served", "expected"),
    [
        pytest.param(["a", "b", "c"], {0, 1, 2}, None, id="nobody is lost"),
        pytest.param(["a", "b", "c"], {0, 2}, "b", id="one is lost"),
        pytest.param(["a", "b", "c"], {2}, "a,b", id="two are lost"),
        pytest.param(["a", "ba", "c"], {1, 2}, None, id="another has it as well"),
        pytest.param(["ab", "ca", "b"], {2}, "a,c", id="taken once"),
        pytest.param(["a", "", "c"], {0, 2}, None, id="the lost one had none"),
    ],
)
def test_every_target_of_a_lost_server_is_taken_over(shares, served, expected):
    assert dict(unserved_targets(sent(*shares), served)).get("X-Container-Device") == expected


@pytest.mark.parametrize("kind", ["Container", "Delete-At"])
def test_the_headers_name_partition_host_and_device(kind):
    found = dict(unserved_targets(sent("a", "b", kind=kind), {0}))
    assert found == {f"X-{kind}-Partition": "7", f"X-{kind}-Host": "b:1", f"X-{kind}-Device": "b"}


def test_a_repeated_request_names_the_targets_and_can_never_be_taken_for_the_object():
    (request,) = sent("a")
    more = [("Transfer-Encoding", "chunked"), ("Etag", "x"), ("X-Backend-Objstore-Staged", "s"), ("X-Delete-At", "9")]
    request = request._replace(headers=[*request.headers, *more])
    again = takeover_request(request, [("X-Container-Host", "b:1"), ("X-Container-Device", "b")], "e" * 32)
    assert again.headers == [
        ("X-Timestamp", "1"),
        ("X-Delete-At", "9"),
        ("X-Container-Host", "b:1"),
        ("X-Container-Device", "b"),
        ("Etag", "e" * 32),
        ("Content-Length", "0"),
    ]
    assert (again.path, again.body) == (request.path, b"")
