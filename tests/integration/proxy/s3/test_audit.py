"""Objects from every kind of S3 upload pass the object auditor, which verifies each body against its checksums."""

from base64 import b64encode
from zlib import crc32

from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies, Policy
from objstore.object.passes.audit.daemon import ObjectAuditor
from objstore.object.passes.audit.settings import ObjectAuditorSettings
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from tests.support.auditing import UNPACED, audit
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import PART_POWER, StorageNodes

BODY = b"hello" * 1000
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def checksum(body):
    return {"x-amz-checksum-crc32": b64encode(crc32(body).to_bytes(4, "big")).decode()}


def upload(s3, bucket, key, headers):
    begun = s3("POST", bucket, key, query={"uploads": ""}, headers=headers)
    upload_id, parts = begun.text("UploadId"), ""
    for number in (1, 2):
        where = {"partNumber": number, "uploadId": upload_id}
        part = s3("PUT", bucket, key, query=where, headers=checksum(BODY), body=BODY)
        parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{part.headers['etag']}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    return s3("POST", bucket, key, query={"uploadId": upload_id}, body=document)


def test_nothing_that_is_whole_is_set_aside(tmp_path):
    with StorageNodes(tmp_path, nodes=1, replicas=1) as nodes:
        s3 = S3Site(nodes.proxy(), min_segment_size="1")
        for bucket in ("plain", "versions"):
            s3("PUT", bucket)
            if bucket == "versions":
                s3("PUT", bucket, query={"versioning": ""}, body=VERSIONING)
            replies = [s3("PUT", bucket, "one", headers=checksum(BODY), body=BODY) for _ in range(2)]
            replies += [
                upload(s3, bucket, "composite", {"x-amz-checksum-algorithm": "CRC32"}),
                upload(
                    s3, bucket, "whole", {"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-type": "FULL_OBJECT"}
                ),
            ]
            for source in ("one", "composite", "whole"):
                replies.append(
                    s3("PUT", bucket, f"copy-{source}", headers={"x-amz-copy-source": f"/{bucket}/{source}"})
                )
                copied = s3.swift.request(
                    "PUT", f"/v1/AUTH_a/{bucket}/swift-{source}", {"x-copy-from": f"{bucket}/{source}"}
                )
                replies.append(copied)
            assert [reply.status for reply in replies if reply.status not in (200, 201)] == []
    settings, _ = ObjectAuditorSettings.from_pairs(UNPACED)
    policies = Policies([Policy(0, "gold", is_default=True)])
    devices = Devices(nodes.device_root(0), mount_check=False)
    secrets = HashSecrets(b"", b"test")
    counts, _ = audit(
        ObjectAuditor(settings, devices, policies, secrets, SystemClock(), part_power=lambda _: PART_POWER)
    )
    assert counts["passes"] > 20 and "quarantined" not in counts
