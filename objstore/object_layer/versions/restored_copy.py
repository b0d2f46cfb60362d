"""The copy of a version that has become current again, for restore.py and for KeyVersions.keep_restored()."""

from __future__ import annotations

from dataclasses import dataclass

from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.object_lock import LOCK_KEY
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_layer.contents import ExactCopy, drop_origin
from objstore.object_layer.errors import StoreUnavailable
from objstore.object_layer.links import OVERRIDE_ETAG
from objstore.object_layer.versions.listing import VERSION_PARAMETERS

_ENCRYPTED = "x-object-sysmeta-crypto-body-meta"
_ROW_KEY = environ_key(OVERRIDE_ETAG)


@dataclass(frozen=True, slots=True)
class RestoredCopy:
    """The data and metadata of the version `source`, without its lock and the marks of its origin.

    request() raises StoreUnavailable in a daemon that lacks the keys, because ciphertext is bound to its name.
    """

    found: SubResponse
    source: Timestamp
    is_repeatable = False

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
