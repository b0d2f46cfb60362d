"""The XML documents of the S3 API. Requests are parsed here, and checked against their schemas.

http/s3_documents.py has the syntax, which the S3 client needs too. The API's modules import it through this one.
"""

from xml.etree.ElementTree import Element

from objstore.http.s3_documents import (
    MalformedDocument,
    read_document,
)
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.schemas import SCHEMAS, SchemaCheck

BODY_BYTES_MAX = 8 << 20
"""The limit for a request body. 10,000 parts with checksums, or 1,000 long names, need two to three MiB."""


def parsed(body: bytes, root: str) -> Element:
    """Parses a request body and returns its root element, with namespaces removed from the names.

    Raises S3Error if the document is malformed, has a DTD or entities, exceeds a limit, has a different root, or does
    not match its schema.
    """
    try:
        return read_document(body, root, SchemaCheck(root) if root in SCHEMAS else None)
    except MalformedDocument as error:
        raise S3Error("MalformedXML", *error.args) from None
