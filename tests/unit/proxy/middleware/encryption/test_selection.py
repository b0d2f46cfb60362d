"""The encryption that a write to a bucket's container of segments gets."""

import pytest

from objstore.core.encryption import SSE_S3, ObjectEncryption
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.http.wsgi import environ as keys
from objstore.proxy.middleware.encryption.selection import requested_encryption
from tests.support.infos import FixedInfos


@pytest.mark.parametrize(("status", "expected"), [(204, None), (404, None), (503, ObjectEncryption(SSE_S3))])
def test_segments_are_encrypted_if_the_default_of_their_bucket_cannot_be_read(status, expected):
    infos = FixedInfos(containers={("a", "c_segments"): ContainerInfo(204), ("a", "c"): ContainerInfo(status)})
    assert requested_encryption({keys.INFO: infos}, ClientPath("v1", "a", "c_segments", "o")) == expected
