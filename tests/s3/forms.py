"""Builds, signs and sends the forms of POST uploads."""

import hmac
import json
import time
from base64 import b64encode

from tests.s3.signing import ALGORITHM, stamp_of

BOUNDARY = "----suite-form-7MA4YWxkTrZu0gW"
CONTENT_TYPE = f"multipart/form-data; boundary={BOUNDARY}"


def form_body(parts):
    """Encodes parts, each of which is (name, value) or (name, value, file name)."""
    pieces = []
    for name, value, *filename in parts:
        head = f'--{BOUNDARY}\r\nContent-Disposition: form-data; name="{name}"'
        head += "".join(f'; filename="{each}"' for each in filename)
        pieces += [f"{head}\r\n\r\n".encode(), value if isinstance(value, bytes) else value.encode(), b"\r\n"]
    return b"".join([*pieces, f"--{BOUNDARY}--\r\n".encode()])


def signature_v2(secret, policy):
    return b64encode(hmac.digest(secret.encode(), policy.encode(), "sha1")).decode()


def signed_fields(signer, bucket, fields, conditions=(), *, version=4, lifetime_s=600):
    """Returns the fields together with a policy and its signature.

    bucket: /name.
    conditions: Further conditions. A field that none of them names gets an exact condition.
    """
    now_s = time.time()
    stamp, fields = stamp_of(now_s), dict(fields)
    if signer.token:
        fields["x-amz-security-token"] = signer.token
    if version == 4:
        credential = f"{signer.access}/{signer.scope(stamp)}"
        fields |= {"x-amz-algorithm": ALGORITHM, "x-amz-credential": credential, "x-amz-date": stamp}
    named = {each[1] for each in conditions}
    exact = [{name: value} for name, value in fields.items() if f"${name}" not in named]
    expiration = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(now_s + lifetime_s))
    document = {"expiration": expiration, "conditions": [{"bucket": bucket[1:]}, *exact, *conditions]}
    policy = fields["policy"] = b64encode(json.dumps(document).encode()).decode()
    if version == 2:
        return fields | {"AWSAccessKeyId": signer.access, "signature": signature_v2(signer.secret, policy)}
    return fields | {"x-amz-signature": hmac.digest(signer.chunks(now_s).key, policy.encode(), "sha256").hex()}


def post(client, target, fields, content=b"content", *, filename="file.txt", after=(), headers=()):
    """Sends a form as a browser does, without a signature in the headers. `after` has parts that follow the file."""
    body = form_body([*fields.items(), ("file", content, filename), *after])
    return client.send("POST", target, body, {"content-type": CONTENT_TYPE, **dict(headers)})
