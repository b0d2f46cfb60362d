"""The settings of accounts and buckets that follow to a second site, and the mark that releases a bucket's objects.

    X-Container-Sysmeta-Objstore-Site: <id of the pairing> <digest of the settings that the other site has applied>

Objects are sent only while the digest is that of the current settings, so a restriction precedes the objects that were
written after it (doc/decisions/0064-second-site.md).
"""

import hashlib
import hmac
import json
import re

from objstore.core.entries import HAS_LINKS
from objstore.core.info import AccountInfo, ContainerInfo
from objstore.core.names import quoted
from objstore.core.version_names import versions_container

SITE_MARK, SIGNATURE_HEADER = "objstore-site", "X-Objstore-Site"
BUCKET_ID = "objstore-bucket-id"
"""A random value that tells a bucket from an earlier or an unrelated one of the same name."""
_OF_ONE_SITE = re.compile(
    r"closed|shard.*|quota-\w+-policy-\d+|objstore-(site|iam|keep-.*|move|posted|uploads|watched|replication.*)"
    r"|objstore-(snapshots.*|conversion.*|entries|kept-keys|had-links|hidden-versions|shared-bodies|imported-ids)"
)
"""The system metadata that describes a cluster's own state, or refers to its policies, formats and targets."""
HAS_VERSIONS = "x-container-sysmeta-versions-container"
"""Among the followed headers, this one says that a bucket has versions. Sites of every release understand it."""


def followed_headers(info: AccountInfo | ContainerInfo, bucket: str = "") -> dict[str, str]:
    """Returns the headers that are the same at both sites.

    bucket: The name that the value of HAS_VERSIONS needs. Release 0.4 stores that header as it receives it.
    """
    kind = "account" if isinstance(info, AccountInfo) else "container"
    found = {f"x-{kind}-meta-{name}": value for name, value in info.meta.items()}
    found |= {
        f"x-{kind}-sysmeta-{name}": text for name, text in info.sysmeta.items() if not _OF_ONE_SITE.fullmatch(name)
    }
    if isinstance(info, ContainerInfo):
        others = {
            "container-read": info.read_acl,
            "container-write": info.write_acl,
            "versions-location": info.versions,
        }
        found |= {f"x-{name}": value or "" for name, value in others.items()}
        if info.has_versions:
            found[HAS_VERSIONS] = info.sysmeta.get(HAS_LINKS) or quoted(versions_container(bucket))
    return {name: value for name, value in found.items() if value}


def site_mark(pairing: str, info: ContainerInfo) -> str:
    """Returns the mark of a bucket whose settings the other site has."""
    return f"{pairing} {json_digest(followed_headers(info))}"


def site_signature(secret: str, at_s: int, recipient: str, method: str, path: str, query: str) -> str:
    """Returns the header that authenticates a request for objects. recipient: The ID of the cluster that gets it."""
    text = json.dumps(["request", at_s, recipient, method, path, query])
    return f"{at_s} {hmac.digest(secret.encode(), text.encode(), 'sha256').hex()}"


def json_digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:32]
