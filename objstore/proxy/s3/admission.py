"""Applies the bucket's settings (proxy/authz/admission.py) to the attributes that a client's request states."""

from objstore.core.names import ClientPath
from objstore.proxy.authz.admission import AccessRoute, AclsDisabled, VersionAccess, VersionEffect, VersionState, admit
from objstore.proxy.authz.admission_check import bucket_terms
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error


def check_attributes(call: S3Call, effect: VersionEffect, wanted: VersionState) -> None:
    """Raises S3Error if the bucket refuses these attributes for the call's object."""
    bucket = bucket_terms(ClientPath("v1", call.account, call.bucket, call.key), call.bucket_info)
    refusal = admit(VersionAccess(effect, AccessRoute.CLIENT, bucket, wanted)).refusal
    if isinstance(refusal, AclsDisabled):
        raise S3Error("AccessControlListNotSupported")
    if refusal is not None:
        raise S3Error("AccessDenied", str(refusal))
