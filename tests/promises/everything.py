"""Stores one of everything in a cluster: fill(), fill_configured(), then leave_undone() for pending daemon work."""

import json
import time
from pathlib import Path
from typing import Any

from objstore.core.policy import PACKED_BYTES_MAX
from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import ShardState
from objstore.storage.inspection import packed_records
from tests.support.cluster import Cluster, until
from tests.support.healing import OneDirectory
from tests.support.lying_there import Database, Disks

SETTINGS = (
    ("proxy", "app:proxy-server", "allow_account_management", "yes"),
    ("container", "container-sync", "allowed_sync_hosts", "127.0.0.1"),
    *(("object", f"object-{name}", "interval", 1) for name in ("replicator", "updater", "expirer")),
    *(("container", f"container-{name}", "interval", 1) for name in ("replicator", "updater", "sync")),
    *(("account", f"account-{name}", "interval", 1) for name in ("replicator", "reaper")),
)
"""Daemons in a hurry: who opens the directory waits for them."""
REALMS = "[realm]\nkey = of the realm\ncluster_here = http://{}:{}/v1/\n"
TEMP_URL_KEY = "of the account"
FAR_AWAY = 4102444800
"""1 January 2100."""


class Owner:
    """Makes requests that must succeed."""

    def __init__(self, cluster: Cluster, user: str = "admin:admin") -> None:
        self._cluster = cluster
        self._user = user

    def __call__(self, method: str, path: str, body: Any = None, query: str = "", **headers: object) -> dict[str, str]:
        """headers: X_Object_Meta_Colour="red"."""
        sent = {name.replace("_", "-"): str(value) for name, value in headers.items()}
        status, found, text = self._cluster.request(method, path, body, sent, user=self._user, query=query)
        assert 200 <= status < 300, f"{method} {path}{query}: {status} {text!r}"
        return found


def fill(cluster: Cluster, user: str = "admin:admin", metadata_count: int = 60) -> None:
    """A user's account, with what every cluster takes. The default count exceeds the extended attributes of ext4."""
    owner = Owner(cluster, user)
    acl = json.dumps({"read-only": ["guest:reader"]})
    owner("POST", "", X_Account_Meta_Temp_URL_Key=TEMP_URL_KEY, X_Account_Access_Control=acl)
    _containers(owner)
    _objects(owner, metadata_count)
    _large_objects(owner)
    _links(owner)
    _versions(owner)


def fill_configured(cluster: Cluster) -> None:
    """What needs daemons, SETTINGS, REALMS, a policy silver, and the users boss:boss (a reseller's administrator) and
    gone:gone."""
    owner = Owner(cluster)
    owner("PUT", "/silver", X_Storage_Policy="silver", X_Container_Meta_Colour="grey")
    owner("PUT", "/silver/coin", b"of the second policy")
    quota = {"X-Account-Quota-Bytes": "10000000"}
    assert cluster.request("POST", headers=quota, user="boss:boss", account="admin")[0] == 204
    gone = Owner(cluster, "gone:gone")
    gone("PUT", "/gone")
    gone("PUT", "/gone/gone", b"of an account that is deleted")
    assert cluster.request("DELETE", user="boss:boss", account="gone")[0] == 204
    owner("PUT", "/mirror", X_Container_Sync_Key="shared")
    owner("PUT", "/synced", X_Container_Sync_To="//realm/here/AUTH_admin/mirror", X_Container_Sync_Key="shared")
    for name in ("object", "deleted"):
        owner("PUT", f"/synced/{name}", b"synchronised")
    until(lambda: cluster.request("GET", "/mirror")[2] == b"deleted\nobject\n", "a daemon has copied both")


def fill_as_files(cluster: Cluster) -> None:
    """Stores small objects as files, for a release that packs and whose engine is still `files`."""
    owner = Owner(cluster)
    owner("PUT", "/forms")
    for name in ("file", "file with a packed POST", "file, then packed", "file, then deleted", "deleted file"):
        owner("PUT", f"/forms/{name}", name.encode(), X_Object_Meta_Colour="old")
    owner("DELETE", "/forms/deleted file")


def fill_both_forms(cluster: Cluster) -> None:
    """Changes those objects under the packed engine, and takes other names from one form to the other."""
    owner, large = Owner(cluster), b"L" * (PACKED_BYTES_MAX + 1)
    owner("POST", "/forms/file with a packed POST", X_Object_Meta_Colour="new", Content_Type="text/new")
    owner("PUT", "/forms/file, then packed", b"packed")
    owner("DELETE", "/forms/file, then deleted")
    owner("PUT", "/forms/largest packed", large[1:])
    for name, bodies in {"grown": (b"small", large), "shrunk": (large, b"small"), "large": (large,)}.items():
        for body in bodies:
            owner("PUT", f"/forms/{name}", body)
    for name in ("large", "shrunk"):
        owner("POST", f"/forms/{name}", Content_Type="text/first", X_Object_Meta_Colour="first")
        owner("POST", f"/forms/{name}", X_Object_Meta_Colour="second")


def _containers(owner: Owner) -> None:
    owner("PUT", "/site", X_Container_Read=".r:*,.rlistings,guest", X_Container_Write="guest:writer")
    owner("POST", "/site", X_Container_Meta_Web_Index="index.html", X_Container_Meta_Access_Control_Allow_Origin="*")
    owner("PUT", "/site/index.html", b"<p>a site</p>")
    owner("PUT", "/limited", X_Container_Meta_Quota_Bytes=100, X_Container_Meta_Quota_Count=2)
    owner("PUT", "/limited/one", b"1")
    owner("PUT", "/dropped")
    owner("DELETE", "/dropped")


def _objects(owner: Owner, metadata_count: int) -> None:
    owner("PUT", "/plain")
    owner("PUT", "/plain/small name", b"small", Content_Type="text/plain", X_Object_Meta_Colour="blue")
    owner("POST", "/plain/small name", X_Object_Meta_Colour="red")
    owner("PUT", "/plain/größe/名前", "größe".encode(), Content_Encoding="identity", Content_Disposition="inline")
    owner("PUT", "/plain/empty", b"")
    owner("PUT", "/plain/two mebibytes", bytes(2 << 20))
    owner("PUT", "/plain/large metadata", b"", **{f"X_Object_Meta_N{n:02}": "v" * 60 for n in range(metadata_count)})
    owner("PUT", "/plain/deleted", b"deleted")
    owner("DELETE", "/plain/deleted")
    owner("PUT", "/plain/expires", b"expires", X_Delete_At=FAR_AWAY)
    owner("PUT", "/plain/expired", b"expired", X_Delete_After=1)
    owner("PUT", "/plain/damaged", b"damaged on one disk")


def _large_objects(owner: Owner) -> None:
    owner("PUT", "/segments")
    for number in range(3):
        owner("PUT", f"/segments/part{number}", b"%d" % number * 100)
    owner("PUT", "/large")
    manifest = [{"path": "/segments/part0"}, {"path": "/segments/part1", "range": "10-19"}, {"data": "aW5saW5l"}]
    owner("PUT", "/large/static", json.dumps(manifest).encode(), "?multipart-manifest=put", Content_Type="text/plain")
    owner("PUT", "/large/dynamic", b"", X_Object_Manifest="segments/part")


def _links(owner: Owner) -> None:
    etag = owner("HEAD", "/plain/small name")["etag"]
    owner("PUT", "/links")
    owner("PUT", "/links/dynamic", b"", X_Symlink_Target="plain/small%20name")
    owner("PUT", "/links/static", b"", X_Symlink_Target="plain/small%20name", X_Symlink_Target_Etag=etag)
    owner("PUT", "/links/broken", b"", X_Symlink_Target="plain/nothing")


def _versions(owner: Owner) -> None:
    for kind, header in (("versions", "X_Versions_Location"), ("history", "X_History_Location")):
        owner("PUT", f"/{kind}-kept")
        owner("PUT", f"/{kind}", **{header: f"{kind}-kept"})
    owner("PUT", "/enabled", X_Versions_Enabled="true")
    owner("PUT", "/suspended", X_Versions_Enabled="true")
    for container in ("versions", "history", "enabled", "suspended"):
        for body in (b"first", b"second", b"third"):
            owner("PUT", f"/{container}/kept", body)
        owner("PUT", f"/{container}/removed", b"removed")
        owner("DELETE", f"/{container}/removed")
    owner("POST", "/suspended", X_Versions_Enabled="false")
    owner("PUT", "/suspended/kept", b"without a version")


def leave_undone(cluster: Cluster) -> None:
    """For one that is filled, and runs without daemons, with encryption. Its last node is killed."""
    owner, disks = Owner(cluster), OneDirectory(cluster).disks()
    owner("PUT", "/encrypted")
    owner("PUT", "/encrypted/secret", b"a secret", X_Object_Meta_Colour="invisible")
    owner("DELETE", "/synced/deleted")
    _shard_ranges(cluster, disks)
    _damage(cluster, disks)
    _with_a_node_down(cluster, owner)
    # No request reads these rows before the processes are killed, so they stay in their databases' pending files.
    for number in range(3):
        owner("PUT", f"/site/pending{number}", b"pending")


def _shard_ranges(cluster: Cluster, disks: Disks) -> None:
    """As a sharder leaves them that has found ranges and not begun to cleave."""
    at = Timestamp.from_seconds(time.time()).normal
    times = {"timestamp": at, "meta_timestamp": at, "state_timestamp": at}
    bounds = (("", "m"), ("m", ""))
    ranges = [
        {
            "name": f".shards_AUTH_admin/large-{number}",
            "lower": lower,
            "upper": upper,
            "state": ShardState.FOUND,
            **times,
        }
        for number, (lower, upper) in enumerate(bounds)
    ]
    container = database(disks, "large")
    for place in container.places:
        target = f"/{place.device}/{container.partition}/AUTH_admin/large"
        headers = {"X-Timestamp": at, "X-Backend-Record-Type": "shard"}
        assert cluster.ask("PUT", target, headers, json.dumps(ranges).encode(), address=place.address).status == 202


def _damage(cluster: Cluster, disks: Disks) -> None:
    """An object and a database, each on one of its disks; who reads them there sets them aside."""
    (damaged,) = (copies for copies in disks.objects() if copies.body and copies.body.name.endswith("/plain/damaged"))
    place, (name, *_) = next(iter(damaged.names.items()))
    records = packed_records(Path(place.path), 0, damaged.hash)
    (file,) = [each.volume for each in records] or Path(place.path).glob(f"objects/*/*/{damaged.hash}/{name}")
    with open(file, "r+b") as opened:
        opened.seek(opened.read().index(b"damaged on one disk"))
        opened.write(b"DAMAGED")
    target = f"/{place.device}/{damaged.partition}/AUTH_admin/plain/damaged"
    assert cluster.ask("GET", target, address=place.address).status == 404
    limited = database(disks, "limited")
    place = limited.places[0]
    (file,) = Path(place.path).glob(f"containers/{limited.partition}/*/{limited.hash}/{limited.hash}.db")
    file.write_bytes(b"no database" * 1000)
    target = f"/{place.device}/{limited.partition}/AUTH_admin/limited"
    assert cluster.ask("GET", target, address=place.address).status in (404, 503)  # Before 0.6, it was 404.


def _with_a_node_down(cluster: Cluster, owner: Owner) -> None:
    """Copies on handoffs, tombstones and metadata that one disk lacks, and rows that wait for its databases."""
    owner("PUT", "/away")
    names = [f"/away/{number}" for number in range(12)]
    for name in names:
        owner("PUT", name, b"old", X_Object_Meta_Colour="old")
    cluster.kill_node(cluster.nodes[-1])
    for name in names[:4]:
        owner("PUT", name, b"written while a node was down")
    for name in names[4:8]:
        owner("POST", name, X_Object_Meta_Colour="changed while a node was down")
    for name in names[8:]:
        owner("DELETE", name)


def database(disks: Disks, container: str) -> Database:
    return next(each for each in disks.databases("container") if each.names == ("AUTH_admin", container))
