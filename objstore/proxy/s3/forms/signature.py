"""Finds the signature in the fields of a POST upload. Both versions sign the text of the field `policy`.

Source: docs.aws.amazon.com/AmazonS3/latest/API/sigv4-authentication-HTTPPOST.html.
"""

from collections.abc import Mapping

from objstore.core import s3_signing
from objstore.core.names import wsgi_of
from objstore.core.s3_signing import ClaimV4
from objstore.proxy.s3.auth import signature_v4
from objstore.proxy.s3.auth.signature_v2 import ClaimV2
from objstore.proxy.s3.forms.reader import invalid_field
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument

_VERSION_4 = ("x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature")
_VERSION_2 = ("awsaccesskeyid", "signature")


def claim_of_form(fields: Mapping[str, str]) -> ClaimV2 | ClaimV4 | None:
    """Returns the unverified signature of a form, or None if the form is anonymous. Raises S3Error."""
    is_version_4, is_version_2 = (any(map(fields.get, names)) for names in (_VERSION_4, _VERSION_2))
    if is_version_4 and is_version_2:
        raise invalid_argument("signature", None, "Sign a form with x-amz-signature or with signature, not with both.")
    if not (is_version_4 or is_version_2 or fields.get("policy")):
        return None
    names = _VERSION_2 if is_version_2 else _VERSION_4
    for name in (*names, "policy"):
        if not fields.get(name):
            raise invalid_field(name, "is required in a signed form, and must precede the file")
    values = [wsgi_of(fields[name].strip()) for name in names]
    if is_version_2:
        return ClaimV2(*values)
    algorithm, credential, stamp, signature = values
    if algorithm != s3_signing.ALGORITHM:
        raise invalid_field("x-amz-algorithm", f"must be {s3_signing.ALGORITHM}")
    try:
        return signature_v4.claim_of_fields(credential, signature, stamp)
    except S3Error as error:
        raise invalid_argument("x-amz-credential", fields.get("x-amz-credential"), error.message) from None
