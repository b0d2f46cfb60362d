"""The interpretation of recorded S3 conversations: placeholders, and the rules for comparing documents."""

from pathlib import Path

import pytest

from tests.replay.client import Answer
from tests.s3_replay.cases import Expected, is_folder_of_s3, load_folder, parse_case
from tests.s3_replay.compare import differences
from tests.s3_replay.run import Exceptions
from tests.s3_replay.values import Values

VECTORS = Path(__file__).parents[2] / "vectors"
LISTING = "<ListBucketResult><IsTruncated>false</IsTruncated>{}</ListBucketResult>"
ONE, TWO = "<Contents><Key>a+b</Key></Contents>", "<Contents><Key>c</Key></Contents>"
DELETED = "<DeleteResult><Deleted><Key>b</Key></Deleted><Deleted><Key>a</Key></Deleted></DeleteResult>"


@pytest.fixture
def values():
    return Values("http://here", lambda user: f"access of {user}", lambda user: f"id of {user}")


def test_every_recorded_case_is_read():
    assert is_folder_of_s3(VECTORS / "s3") and not is_folder_of_s3(VECTORS / "http")
    cases = load_folder(VECTORS / "s3")
    assert len(cases) == len({case.id for case in cases}) == 315


def test_every_exception_is_one_of_a_recorded_case():
    cases, exceptions = load_folder(VECTORS / "s3"), Exceptions.load()
    assert {*exceptions.skipped, *exceptions.instead} <= {case.id for case in cases}
    targets = " ".join(step.request.target for case in cases for step in case.steps)
    assert [name for name in exceptions.unserved if name not in targets] == []


def test_what_aws_documents_takes_the_place_of_a_recorded_answer():
    request = {"method": "GET", "target": "/"}
    step = {"request": request, "response": {"status": 404, "code": "x"}, "aws": {"status": 200, "why": "…"}}
    assert parse_case({"id": "x", "by": [], "steps": [step]}, "x").steps[0].expected == Expected(200)


def test_digests_of_what_was_sent(values):
    values.sent(b"part")
    values.sent(values.expand("<ETag>&quot;{md5 of step 1}&quot;</ETag>").encode())
    assert values.expand("{crc32 of the object of step 2}") == values.expand("{crc32 of step 1}")
    assert values.expand("{multipart md5 of step 2}").endswith("-1")
    assert values.expand("{crc32 of body}", b"bar") == "dv+Mqg=="


def test_what_the_server_chose_has_to_stay_the_same(values):
    assert values.matches('"{etag1}"', '"one"')
    assert values.expand("{etag1}") == "one"
    assert not values.matches("{etag1}", "two")


@pytest.mark.parametrize(
    ("expected", "got", "is_same"),
    [
        pytest.param({"ListBucketResult": {"IsTruncated": "False"}}, LISTING.format(""), True, id="case of a boolean"),
        pytest.param({"ListBucketResult": {}}, LISTING.format(""), True, id="a plain element more"),
        pytest.param({"ListBucketResult": {}}, LISTING.format(ONE), False, id="an object more"),
        pytest.param({"ListBucketResult": {"Contents": {"Key": "a%2Bb"}}}, LISTING.format(ONE), False, id="encoded"),
        pytest.param({"ListBucketResult": {"Contents": [{"Key": "c"}, {"Key": "a+b"}]}}, LISTING.format(ONE + TWO),
                     False, id="another order"),
        pytest.param({"ListBucketResult": {"Prefix": ""}}, LISTING.format(""), True, id="empty is absent"),
        pytest.param({"DeleteResult": {"Deleted": [{"Key": "a"}, {"Key": "b"}]}}, DELETED, True, id="no order"),
        pytest.param({"DeleteResult": {"Deleted": [{"Key": "a"}, {"Key": "a"}]}}, DELETED, False, id="twice the same"),
    ],
)  # fmt: skip
def test_documents_are_compared_by_their_substance(expected, got, is_same, values):
    found = differences(Expected(200, xml=expected), Answer(200, body=got.encode()), values, "/b")
    assert (found == []) is is_same, found
