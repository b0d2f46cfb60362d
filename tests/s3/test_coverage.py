"""Every S3 operation is either served or refused without side effects, as doc/s3-coverage.md states."""

from pathlib import Path

import pytest

from tests.s3.coverage import OPERATIONS, ask_for_everything, page
from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

PAGE = Path(__file__).parents[2] / "doc" / "s3-coverage.md"


@pytest.fixture(scope="module")
def asked(main, bucket):
    return {each.operation.name: each for each in ask_for_everything(main, bucket)}


@pytest.mark.parametrize("name", [operation.name for operation in OPERATIONS])
@minio_differs(
    "<500",
    "MinIO fails with 500 if these operations have no document. A missing document is the client's error.",
    cases="^(DeleteObjects|PutBucket(LifecycleConfiguration|Versioning)|PutObject(LegalHold|Retention|Tagging))$",
)
def test_an_operation_is_served_or_refused(asked, name):
    found = asked[name]
    assert found.answer.status != 500 and found.answer.status != 503, found.answer
    if found.is_refused:
        assert found.is_kept
        assert found.operation.method == "HEAD" or found.answer.code in ("NotImplemented", "MethodNotAllowed")


def test_the_page_says_what_is_served(request, asked, main, bucket, is_ours):
    found = page(list(asked.values()), main, bucket)
    wanted = request.config.getoption("--s3-page")
    if wanted is not None:
        Path(wanted).write_text(found)
    elif is_ours:
        assert PAGE.read_text() == found, "write it anew: pytest tests/s3/test_coverage.py --s3-page doc/s3-coverage.md"
