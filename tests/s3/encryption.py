"""The headers and documents of server-side encryption, for clients of tests/s3."""

import hashlib
from base64 import b64encode

from tests.s3.minio import KMS_KEY

SSE = "x-amz-server-side-encryption"
KEY_ID = f"{SSE}-aws-kms-key-id"
ALGORITHM, KEY, KEY_MD5 = (f"{SSE}-customer-{name}" for name in ("algorithm", "key", "key-md5"))
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def customer(secret):
    return {
        ALGORITHM: "AES256",
        KEY: b64encode(secret).decode(),
        KEY_MD5: b64encode(hashlib.md5(secret).digest()).decode(),
    }


def of_source(headers):
    return {name.replace("x-amz-", "x-amz-copy-source-"): value for name, value in to_read(headers).items()}


def to_read(headers):
    return {name: value for name, value in headers.items() if "customer" in name}


def reported(answer):
    """The encryption headers of a response. MinIO reports a key's name as an ARN."""
    return {name: value.removeprefix("arn:aws:kms:") for name, value in answer.headers.items() if name.startswith(SSE)}


def expected(headers):
    return {name: value for name, value in headers.items() if name != KEY}


def configuration(rule):
    return f"<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>".encode()


def default(algorithm, key_id="", more=""):
    named = f"<KMSMasterKeyID>{key_id}</KMSMasterKeyID>" if key_id else ""
    applied = f"<SSEAlgorithm>{algorithm}</SSEAlgorithm>{named}"
    return f"<Rule><ApplyServerSideEncryptionByDefault>{applied}</ApplyServerSideEncryptionByDefault>{more}</Rule>"


def set_default(client, bucket, rule):
    return client.put(f"{bucket}?encryption", configuration(rule))


OURS, THEIRS = customer(bytes(range(32))), customer(b"B" * 32)
MODES = {"plain": {}, "sse-s3": {SSE: "AES256"}, "sse-kms": {SSE: "aws:kms", KEY_ID: KMS_KEY}, "sse-c": OURS}
