"""The permission to see x-amz-tagging-count in the response to GetObject or HeadObject."""

from objstore.http.wsgi.environ import S3_REQUEST
from objstore.proxy.authz.check import caller_has_policies
from objstore.proxy.authz.operation import S3Request
from objstore.proxy.s3.access.settings import access_of
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error


def may_read_tags(call: S3Call) -> bool:
    """Returns whether the client may read the tags of the object that it reads. Without a decision it may not."""
    key = None if call.signed is None else call.signed.key
    if key is not None and key.is_administrator and key.account == call.account:
        try:
            if access_of(call, call.bucket_info).policy is None and not caller_has_policies(call.environ):
                return True
        except S3Error:
            return False
    request: S3Request = call.environ[S3_REQUEST]
    facts = {S3_REQUEST: request._replace(action=f"{request.action}Tagging")}
    query = call.version_query(call.query.get("versionId")) + call.past_query
    response = call.subrequest("HEAD", key=call.key, query=query, facts=facts)
    response.discard()
    return response.is_success
