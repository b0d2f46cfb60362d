"""Many clients perform the same operation on one key concurrently. Each succeeds, and one of them wins."""

from concurrent.futures import ThreadPoolExecutor
from hashlib import md5
from xml.sax.saxutils import escape

import pytest

from tests.s3.client import with_parameters
from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

CLIENTS = 20


@pytest.fixture
def together():
    """together(function): its results for the numbers of all clients."""
    with ThreadPoolExecutor(CLIENTS) as clients:
        yield lambda function: list(clients.map(function, range(CLIENTS)))


def etag_of(body):
    return f'"{md5(body).hexdigest()}"'


def bodies(size):
    return [f"{number:04}".encode() * (size // 4) for number in range(CLIENTS)]


@pytest.mark.parametrize("size", [40, 200_000, 2_200_000], ids=["short", "middle", "long"])
def test_objects(main, key, together, size):
    sent = bodies(size)
    answers = together(lambda number: main.put(key, sent[number]))
    assert [(answer.status, answer.headers.get("etag")) for answer in answers] == [(200, etag_of(b)) for b in sent]
    assert main.get(key).body in sent


def test_copies(main, key, together):
    sent = bodies(100_000)
    sources = [f"{key}-{number}" for number in range(CLIENTS)]
    for source, body in zip(sources, sent, strict=True):
        main.put(source, body)
    answers = together(lambda number: main.put(key, headers={"x-amz-copy-source": sources[number]}))
    assert [(answer.status, answer.xml.findtext("ETag")) for answer in answers] == [(200, etag_of(b)) for b in sent]
    assert main.get(key).body in sent


@minio_differs(
    "404",
    "MinIO forgets an upload when it completes. The API reference tells clients to retry CompleteMultipartUpload, "
    "so a repetition has to succeed.",
    is_racy=True,
)
def test_parts(main, key, together):
    upload = main.ask("POST", f"{key}?uploads").xml.findtext("UploadId")
    sent = bodies(200_000)
    target = with_parameters(key, {"partNumber": 1, "uploadId": upload})
    answers = together(lambda number: main.put(target, sent[number]))
    assert [(answer.status, answer.headers.get("etag")) for answer in answers] == [(200, etag_of(b)) for b in sent]
    listed = main.get(key, uploadId=upload).texts("Part/ETag")
    assert len(listed) == 1 and listed[0] in map(etag_of, sent)
    part = f"<Part><PartNumber>1</PartNumber><ETag>{escape(listed[0])}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    answers = together(lambda _: main.ask("POST", f"{key}?uploadId={upload}", document))
    assert {answer.status for answer in answers} == {200}
    assert etag_of(main.get(key).body) == listed[0]


def test_tags(main, key, together):
    main.put(key, b"x", {"x-amz-meta-a": "kept"})
    documents = [
        f"<Tagging><TagSet><Tag><Key>who</Key><Value>{number}</Value></Tag></TagSet></Tagging>".encode()
        for number in range(CLIENTS)
    ]
    answers = together(lambda number: main.put(f"{key}?tagging", documents[number]))
    assert {answer.status for answer in answers} == {200}
    assert main.get(f"{key}?tagging").texts("TagSet/Tag/Key") == ["who"]
    assert main.head(key).headers["x-amz-meta-a"] == "kept"


def test_writes_and_deletions(main, key, together):
    answers = together(lambda number: main.delete(key) if number % 2 else main.put(key, b"x"))
    assert [answer.status for answer in answers] == [200, 204] * (CLIENTS // 2)
    assert main.get(key).status in (200, 404)


@pytest.mark.sampled
@pytest.mark.parametrize("size", [40, 200_000, 2_200_000], ids=["short", "middle", "long"])
@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versions"])
def test_one_creates(main, key, together, size, is_versioned):
    if is_versioned:
        _keep_versions(main, key)
    sent = bodies(size)
    answers = together(lambda number: _sure(lambda: main.put(key, sent[number], {"if-none-match": "*"})))
    won = [number for number, answer in enumerate(answers) if answer.status == 200]
    assert len(won) == 1
    assert {answer.code for answer in answers if answer.status != 200} == {"PreconditionFailed"}
    assert main.get(key).body == sent[won[0]]


@pytest.mark.sampled
@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versions"])
def test_one_replaces(main, key, together, is_versioned):
    if is_versioned:
        _keep_versions(main, key)
    etag = main.put(key, b"before").headers["etag"]
    sent = bodies(40)
    answers = together(lambda number: _sure(lambda: main.put(key, sent[number], {"if-match": etag})))
    won = [number for number, answer in enumerate(answers) if answer.status == 200]
    assert len(won) == 1
    assert main.get(key).body == sent[won[0]]


@pytest.mark.long
@minio_differs(
    r"in \(\[200\], \[204\]\)",
    "MinIO ignores If-Match on DeleteObject. The API reference requires 412 if the ETag differs.",
)
def test_one_deletes_what_it_has_seen(main, key, together):
    etag = main.put(key, b"before").headers["etag"]
    answers = together(
        lambda number: _sure(
            lambda: main.delete(key, {"if-match": etag}) if number % 2 else main.put(key, b"new", {"if-match": etag})
        )
    )
    assert [answer.status for answer in answers if answer.status < 300] in ([200], [204])


def _keep_versions(client, key):
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    assert client.put(f"{key.rpartition('/')[0]}?versioning", enabled).status == 200


def _sure(ask):
    """Returns the response of a client that retries when the server asks it to."""
    for _ in range(20):
        answer = ask()
        if answer.status not in (409, 503):
            break
    return answer
