"""Turns a container's trash on and off (core/lifecycle/trash.py), as a part of a change of its versioning."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from objstore.core.bucket_replication.rules import own_replication
from objstore.core.http.headers import environ_key, is_true
from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import DAYS_MAX, TRASH_DAYS, TRASH_SYSMETA, Trash, stored_trash
from objstore.core.object_lock import LockRefused
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import bad_request
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import is_enabled
from objstore.proxy.authz.snapshots import dependence_refusal

TRASH_KEY = environ_key(TRASH_DAYS)
STORED_HEADER = f"x-container-sysmeta-{TRASH_SYSMETA}"
_NEEDS_VERSIONING = "The bucket's trash needs versioning. Turn it off first: objstore bucket set BUCKET --trash off"


def trash_of(sysmeta: Mapping[str, str]) -> Trash | None:
    """Returns the stored setting. One that cannot be read counts as absent, so that it can be replaced."""
    with suppress(ValueError):
        return stored_trash(sysmeta)
    return None


def convert_trash(environ: Environ, info: ContainerInfo, versioning: str | None, now_s: float) -> str | None:
    """Converts an authorized request's TRASH_DAYS to system metadata. Raises OperationRefused or LockRefused.

    Takes the request's X-Versions-Enabled, and returns the value that it needs with the trash.
    """
    text, old = environ.pop(TRASH_KEY, None), trash_of(info.sysmeta)
    if text is not None and not (text.isascii() and text.isdigit() and int(text[:9]) <= DAYS_MAX):
        raise OperationRefused(bad_request(f"X-Versions-Trash-Days must be a number from 0 to {DAYS_MAX}."))
    trash, needed = old, versioning
    if text is not None and int(text):
        if old is not None and (old.is_on or (old.owns_versioning and not is_enabled(info))):
            trash = replace(old, days=int(text), until_s=None)
        else:
            since_s = now_s if info.has_versions else 0.0
            trash = Trash(int(text), since_s, owns_versioning=not is_enabled(info))
        needed = versioning or "true"
    elif text is not None and old is not None and old.is_on:
        trash = replace(old, until_s=now_s)
        is_needed = info.has_object_lock or dependence_refusal(info, "", "") is not None
        is_needed = is_needed or bool(own_replication(info.sysmeta).rules)
        needed = versioning or ("false" if old.owns_versioning and not is_needed else None)
    if trash is not None and trash.is_on and needed is not None and not is_true(needed):
        raise LockRefused("InvalidBucketState", _NEEDS_VERSIONING)
    if trash is not None and trash.owns_versioning and is_true(versioning):
        trash = replace(trash, owns_versioning=False, until_s=None if trash.is_on else now_s)
    if trash is not None and trash != old:
        environ[environ_key(STORED_HEADER)] = trash.dump()
    return needed
