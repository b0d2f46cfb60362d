"""The pages of a user whose policy names only folders."""

import pytest

from tests.browser.test_identities import iam_of
from tests.support.iam import allow, policy

pytestmark = pytest.mark.long


def test_a_reader_of_a_folder_finds_it_and_is_offered_no_upload(person, cluster, user, ask):
    bucket, iam = f"homes-{person.number}", iam_of(cluster, user)
    ask("PUT", f"/{bucket}")
    ask("PUT", f"/{bucket}/ann/notes", b"content")
    listing = allow("s3:ListBucket", f"arn:aws:s3:::{bucket}", Condition={"StringLike": {"s3:prefix": "ann/*"}})
    document = policy(listing, allow("s3:GetObject", f"arn:aws:s3:::{bucket}/${{aws:username}}/*"))
    iam("CreateUser", UserName="ann")
    iam("PutUserPolicy", UserName="ann", PolicyName="home", PolicyDocument=document)
    signer = iam("CreateAccessKey", UserName="ann").signer
    person.opens(cluster.console_url)
    person.logs_in(signer.access, signer.secret)
    person.follows(bucket)
    person.sees("You have rights in")
    assert "Upload files" not in person.page()
    person.follows("ann/")
    person.sees("notes")
    assert "Upload files" not in person.page()
