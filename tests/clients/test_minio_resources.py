"""Each form of a resource in a user's policy decides the same requests on a real MinIO and here."""

import json

import pytest

from objstore.runtime.minio_bodies import BodyAlgorithm, encrypt_body
from tests.clients import tools
from tests.s3.client import Client
from tests.s3.minio import running_minio
from tests.s3.signing import Signer
from tests.support.minio_start import DEFAULT_KEYS, MINIO, Container

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ADMIN, ARN, SECRET = "/minio/admin/v3", "arn:aws:s3:::", "the-users-secret"
FORMS = """
photos photos/ photos// photos/* photos/** photos* photos*/ photos*/* */ */* * photos/? photos/?* photo? photos?
photo?/ photo?/* photos?* photos?a photos/d photos/d/ photos/d/* photos/d* photos/./a photos/a/ */a *a *s p*s/ p*s/*
*-logs *-logs/* *-logs,*-logs/* PHOTOS photos/*/ photos/*/* photos/${aws:username} ${aws:username} ${aws:username}/
""".split()
TARGETS = """
/photos /photos?prefix=d/ /photos?versioning /photos?uploads /photos2 /app-logs /ann /photos/a /photos/a/ /photos/d
/photos/d/ /photos/d/a /photos/ann /photos/ann/ /photos2/cats /photos2/app-logs /app-logs/a
""".split()


@pytest.fixture(scope="module")
def addresses(tmp_path_factory):
    program, folder = tools.from_conda_forge("minio", MINIO), tmp_path_factory.mktemp("ours")
    with (
        running_minio(str(program), tmp_path_factory.mktemp("minio"), DEFAULT_KEYS, "localhost") as minio,
        Container("objstore", folder) as ours,
        ours.running("server", folder / "data"),
    ):
        user = json.dumps({"secretKey": SECRET, "status": "enabled"}).encode()
        for root in (Client(address, Signer(*DEFAULT_KEYS)) for address in (minio, ours.address)):
            assert {root.put(f"/{name}").status for name in ("photos", "photos2", "app-logs", "ann")} == {200}
            for target in (each for each in TARGETS if each.count("/") > 1 and "?" not in each):
                assert root.put(target).status == 200
            body = encrypt_body(DEFAULT_KEYS[1], user, BodyAlgorithm.PBKDF2_AES)
            assert root.put(f"{ADMIN}/add-user?accessKey=ann", body).status == 200
        yield minio, ours.address


def allowed_by(address, statements):
    """Returns the targets that the policy allows, or None if the store refuses it."""
    root, user = Client(address, Signer(*DEFAULT_KEYS)), Client(address, Signer("ann", SECRET))
    policy = json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()
    if root.put(f"{ADMIN}/add-canned-policy?name=own", policy).status != 200:
        return None
    assert root.put(f"{ADMIN}/set-user-or-group-policy?policyName=own&userOrGroup=ann&isGroup=false").status == 200
    return {target for target in TARGETS if user.get(target).status != 403}


@pytest.mark.parametrize("actions", [["s3:*"], ["s3:ListBucket"], ["s3:ListBucket", "s3:GetObject"]], ids=",".join)
@pytest.mark.parametrize("effect", ["Allow", "Deny"])
def test_both_stores_decide_alike(addresses, effect, actions):
    differences = {}
    for form in FORMS:
        statements = [{"Effect": effect, "Action": actions, "Resource": [ARN + each for each in form.split(",")]}]
        statements += [{"Effect": "Allow", "Action": ["s3:*"], "Resource": [f"{ARN}*"]}] * (effect == "Deny")
        theirs, ours = (allowed_by(address, statements) for address in addresses)
        # A Deny that withholds nothing on MinIO may be refused here.
        if ours != theirs and not (ours is None and effect == "Deny" and theirs == set(TARGETS)):
            differences[form] = "refused" if None in (ours, theirs) else sorted(ours ^ theirs)
    assert not differences, str(differences)
