"""The keys that the upgrade has not converted yet. See doc/formats/entries.md.

A key is kept while the hidden container lists a version of it, or its own name has a link. The upgrade removes these
last, so no record has to name the keys. Only a bucket with ContainerInfo.has_kept_keys pays for the look-ups. All keys
of a bucket are kept until the upgrade has changed its settings, which is the first step of its conversion.
"""

from objstore.core.entries import key_of
from objstore.core.format_conversion import CONVERTS
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath
from objstore.core.version_names import VERSION_LINK, versions_container
from objstore.http.wsgi.response import Response, retry_needed
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused

REMEDY = "Run `objstore upgrade`."
OF_BUCKET = f"Some keys of this bucket still have the format of an earlier release. {REMEDY}"


def key_refusal(store: BoundStore, name: ClientPath, info: ContainerInfo) -> Response | None:
    """Returns the response to a request for a kept key or one of its entries. The caller authorizes the client."""
    if CONVERTS in store.environ:
        return None
    if info.has_links:
        return retry_needed(OF_BUCKET)
    key = name._replace(obj=key_of(name.obj or ""))
    try:
        is_kept = bool(store.page(hidden_of(key), {"prefix": f"{RESERVED}{key.obj}{RESERVED}", "limit": "1"}))
        is_kept = is_kept or VERSION_LINK in store.head_on_drives(key, info.policy_indexes).headers
    except OperationRefused:
        return retry_needed(f"The format of this key could not be read. {OF_BUCKET}")
    return retry_needed(f"This key still has the format of an earlier release. {REMEDY}") if is_kept else None


def hidden_of(bucket: ClientPath) -> ClientPath:
    """Returns the container with the old forms of a bucket's versions."""
    return bucket._replace(container=versions_container(bucket.container or ""), obj=None)
