"""The bucket settings that this store does not support, reported as not configured.

Terraform and other tools read all of them after every change. As in S3, the response is an error for some settings and
an empty document for others. Requests to set or delete them have no operation and are refused (proxy/s3/routes.py).
"""

from functools import partial

from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.proxy.s3.access.settings import authorized_info
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.errors import S3Error

_DOCUMENTS: dict[str, tuple[str, Content]] = {
    "abac": ("AbacStatus", [("Status", "Disabled")]),
    "accelerate": ("AccelerateConfiguration", ""),
    "requestPayment": ("RequestPaymentConfiguration", [("Payer", "BucketOwner")]),
}
"""The root element and the content of each document."""
_LISTS = {
    "analytics": "ListBucketAnalyticsConfigurationResult",
    "intelligent-tiering": "ListBucketIntelligentTieringConfigurationsOutput",
    "inventory": "ListInventoryConfigurationsResult",
    "metrics": "ListMetricsConfigurationsResult",
}
"""The settings of which a bucket can have many. A request names one by its id, or lists them."""


def _empty(root: str, content: Content, call: S3Call) -> Response:
    authorized_info(call)
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document(root, content))


def _one_or_all(root: str, call: S3Call) -> Response:
    if "id" in call.query:
        authorized_info(call)
        raise S3Error("NoSuchConfiguration", fields={"BucketName": call.bucket})
    return _empty(root, [("IsTruncated", False)], call)


OPERATIONS = {
    **{("GET", "bucket", name): partial(_empty, root, content) for name, (root, content) in _DOCUMENTS.items()},
    **{("GET", "bucket", name): partial(_one_or_all, root) for name, root in _LISTS.items()},
}
