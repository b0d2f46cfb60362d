"""The console's operation ?s3=websiteHost, from which a page builds the link to a bucket's website.

The URL that GetBucketWebsite reports is not enough, because a forwarded request does not have the browser's port.
"""

from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import S3_REQUEST, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info
from objstore.proxy.s3.actions import s3_request
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.website.hosts import website_host


def get_host(call: S3Call, app: WSGIApp) -> Response:
    """Reports the host name, unless the cluster serves no websites. It needs s3:GetBucketWebsite. Raises S3Error."""
    call.environ[S3_REQUEST] = s3_request(call.environ, call.target, {"website": ""})
    authorized_info(call)
    domains = call.settings.website_domain
    body = document("WebsiteHost", [("HostName", website_host(call.bucket, domains))] if domains else [])
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, body)
