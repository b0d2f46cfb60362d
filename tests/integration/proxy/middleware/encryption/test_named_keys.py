"""SSE-KMS with named keys that come from a KMIP server or from Barbican, over real storage servers."""

import pytest

from objstore.core.limits import Limits
from objstore.proxy.middleware.encryption import kmip_keymaster, kms_keymaster
from objstore.proxy.middleware.encryption.filter import Encryption
from tests.s3.encryption import KEY_ID, SSE, configuration, default
from tests.support.barbican import PASSWORD, running_barbican
from tests.support.certificates import make_authority
from tests.support.encryption import encrypting
from tests.support.kmip import running_kmip
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.long
ROOT, FINANCE = (f"0000000{index}-0000-4000-8000-000000000000" for index in range(2))
KEYS = {ROOT: bytes(range(32)), FINANCE: bytes(range(32, 64))}
NAMES = {"key_id": ROOT, "key_id_finance": FINANCE, "timeout": "20"}


@pytest.fixture(params=["kmip", "barbican"])
def keymaster(request, tmp_path):
    """The filter of a key manager that has the root key and the key `finance`."""
    if request.param == "kmip":
        authority = make_authority(tmp_path)
        certificate = authority.issue("127.0.0.1")
        with running_kmip(certificate, authority.ca_file, keys=dict(KEYS)) as server:
            tls = {"ca_certs": authority.ca_file, "certfile": certificate}
            yield kmip_keymaster.filter_factory({}, host="127.0.0.1", port=str(server.port), **tls, **NAMES)
    else:
        with running_barbican(payloads=dict(KEYS)) as server:
            login = {"username": "swift", "password": PASSWORD, "project_name": "service"}
            urls = {"auth_endpoint": server.url, "barbican_endpoint": server.url}
            yield kms_keymaster.filter_factory({}, **urls, **login, **NAMES)


def test_an_object_is_encrypted_with_the_key_that_its_request_or_bucket_names(keymaster, tmp_path):
    with StorageNodes(tmp_path, nodes=1) as nodes:
        s3 = S3Site(nodes.proxy(), inside=lambda app: keymaster(Encryption(app, Limits(), only_requested=True)))
        bucket, named = s3.bucket(), {SSE: "aws:kms", KEY_ID: "alias/finance"}
        assert s3("PUT", bucket, "stated", body=b"secret", headers=named).headers[KEY_ID] == "alias/finance"
        assert s3("PUT", bucket, "other", body=b"secret", headers={**named, KEY_ID: "other"}).status == 400
        rule = configuration(default("aws:kms", "finance"))
        assert s3("PUT", bucket, query={"encryption": ""}, body=rule).status == 200
        assert s3.swift.put(f"/v1/AUTH_a/{bucket}/default", body=b"secret").status == 201

        def reader(secrets):
            return S3Site(nodes.proxy(), inside=lambda app: encrypting(app, secrets))

        with_only_finance = reader({None: bytes(32), "finance": KEYS[FINANCE]})
        for key in ("stated", "default"):
            assert s3("GET", bucket, key).body == with_only_finance("GET", bucket, key).body == b"secret"
            assert reader({None: KEYS[ROOT]}).swift.get(f"/v1/AUTH_a/{bucket}/{key}").status == 500
