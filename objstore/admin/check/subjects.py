"""Translates the name of a stored object or container to the bucket and the key that a user knows. Pure."""

from typing import NamedTuple

from objstore.admin.check import versions
from objstore.core import uploads
from objstore.core.names import RESERVED
from objstore.core.snapshots import CATALOG_NAME, SNAPSHOTS_PREFIX
from objstore.core.stubs import BODIES_ACCOUNT, BodyContainer


class CheckSubject(NamedTuple):
    """`item` says which part of the key or the bucket is meant, and is "" for the object itself."""

    account: str = ""
    bucket: str = ""
    key: str = ""
    version_id: str = ""
    item: str = ""


def subject_of(path: str) -> CheckSubject:
    """Translates account[/container[/object]]. The name of a part does not have its key."""
    account, container, name = (*path.split("/", 2), "", "")[:3]
    if RESERVED not in container:
        return CheckSubject(account, *(versions.version_at(container, name) or (container, name)))
    if (owner := owner_of_body(path)) is not None:
        found = subject_of(owner)
        body = f"body in class {BodyContainer.parse(container).storage_class}"
        return found._replace(item=f"{found.item}, {body}" if found.item else body)
    if (bucket := versions.bucket_of_container(container)) is not None:
        version = versions.version_at(container, name)
        return CheckSubject(account, *version) if version else CheckSubject(account, bucket, name, item="versions")
    if (bucket := uploads.bucket_of(container)) is not None:
        if (record := uploads.parse_upload(name)) is not None:
            return CheckSubject(account, bucket, record[1], item=f"record of upload {record[2]}")
        upload, last = uploads.upload_of_part(name), name.rpartition(RESERVED)[2]
        piece = f"part {int(last)}" if last.isdecimal() else "manifest" if last.startswith("m") else "marker"
        return CheckSubject(account, bucket, item=f"{piece} of upload {upload}" if upload else "uploads")
    if container.startswith(SNAPSHOTS_PREFIX):
        key = "" if name == CATALOG_NAME else name[1:]
        return CheckSubject(account, container.removeprefix(SNAPSHOTS_PREFIX), key, item="snapshot record")
    return CheckSubject(account, container.strip(RESERVED), name.strip(RESERVED))


def owner_of_body(path: str) -> str | None:
    """Returns the only stub that can refer to a body of a storage class, or the container of the stubs for a container
    of bodies. Returns None for any other path. The stub of a body that is named after a key is any of its entries.
    """
    account, container, name = (*path.split("/", 2), "", "")[:3]
    if account != BODIES_ACCOUNT:
        return None
    try:
        bodies = BodyContainer.parse(container)
    except ValueError:
        return None
    return "/".join(bodies.stub_of(name, 0, "")[0] if name else (bodies.account, bodies.container))
