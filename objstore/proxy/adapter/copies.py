"""The contents of restored versions, which differ from their originals."""

from dataclasses import dataclass

from objstore.core.encryption import ENCRYPTION_KEY
from objstore.core.entries import BODY_OF
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.object_lock import LOCK_KEY
from objstore.core.row_etag import S3_OWNER, joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import BODY_OF_PARAMETER, RESTORED_PARAMETER
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.subrequest import BytesInput, SubResponse
from objstore.proxy.adapter.contents import ExactCopy, drop_origin
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.listing_rows import VERSION_PARAMETERS
from objstore.proxy.adapter.request import RestoreTerms
from objstore.proxy.adapter.shared_bodies import OF_BODY
from objstore.proxy.authz.bucket_access import OBJECT_ACL_HEADERS

_ENCRYPTED = "x-object-sysmeta-crypto-body-meta"
_ROW_KEY = environ_key(ROW_ETAG)
_INHERITED = (LOCK_KEY, keys.BEFORE_COMMIT, keys.CONDITION, "HTTP_X_DELETE_AT", "HTTP_X_DELETE_AFTER")


@dataclass(frozen=True, slots=True)
class RestoredCopy:
    """The data and metadata of the version `source`, without its lock and the marks of its origin.

    request() raises StoreUnavailable in a daemon that lacks the keys, because ciphertext is bound to its name.
    """

    found: SubResponse
    source: Timestamp

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        if _ENCRYPTED in self.found.headers:
            raise StoreUnavailable("The restored version must be copied, and the pipeline cannot decrypt it.")
        put = ExactCopy(self.found, expires=False).request(environ, name)
        drop_origin(put)
        put.pop(LOCK_KEY, None)
        etag, parameters = split(put.get(_ROW_KEY, ""))
        kept = {name: value for name, value in parameters.items() if name not in VERSION_PARAMETERS}
        put[_ROW_KEY] = joined(etag or put["HTTP_ETAG"], kept | {RESTORED_PARAMETER: self.source.normal})
        return put


@dataclass(frozen=True, slots=True)
class RestoredVersion:
    """The version `source` as a new one. It has the request's lock, condition and expiry time.

    holder: The version whose body it shares, if any.
    """

    found: SubResponse
    source: Timestamp
    holder: Timestamp | None
    terms: RestoreTerms

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = RestoredCopy(self.found, self.source).request(environ, name)
        if self.terms.is_private:
            for header in OBJECT_ACL_HEADERS:
                put.pop(environ_key(header), None)
            etag, parameters = split(put[_ROW_KEY])
            put[_ROW_KEY] = joined(etag, [pair for pair in parameters.items() if pair[0] != S3_OWNER])
        if self.terms.encryption is not None:
            put[ENCRYPTION_KEY] = self.terms.encryption.dump()
        put |= {key: environ[key] for key in _INHERITED if key in environ}
        if self.holder is not None:
            for key in ("HTTP_ETAG", *map(environ_key, OF_BODY)):
                put.pop(key, None)
            put[environ_key(BODY_OF)] = self.holder.normal
            put[_ROW_KEY] = joined(put[_ROW_KEY], {BODY_OF_PARAMETER: self.holder.normal})
            put[keys.CONTENT_TYPE_PARAMETERS] = f";swift_bytes={put['CONTENT_LENGTH']}"
            put |= {"CONTENT_LENGTH": "0", "wsgi.input": BytesInput()}
        return put
