"""Stores objects of every kind in a running cluster without daemons, and damages them on its drives.

Paths are container/object in the administrator's account, unless they begin with a slash and the account.
"""

import json
import shutil
import tempfile
from contextlib import closing
from pathlib import Path
from urllib.parse import quote

from objstore.cluster.local.servers import read_servers
from objstore.core.entries import entry_name
from objstore.core.policy import policy_directory
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.core.timestamp import Timestamp
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.db.connection import connect
from objstore.storage.engines import EngineContext, engines_for
from objstore.storage.packed.engine import PackedEngine
from objstore.storage.packed.records import BODY_BYTES_MAX
from objstore.storage.resolve import resolve
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.bit_rot import flip_bit
from tests.support.cluster import Cluster, objstore
from tests.support.databases import account_databases, container_databases
from tests.support.drive_objects import DriveObjects
from tests.support.live_databases import when_unlocked
from tests.support.lying_there import Disks

ACCOUNT = "AUTH_admin"
POLICIES = {"packed": "3", "coded": "2+2", "files": "3"}
"""The scheme of each policy. A Bucket of the policy `files` stores FILE_BODY unless a test names another body."""
BODY = bytes(range(256)) * 20
FILE_BODY = BODY * (BODY_BYTES_MAX // len(BODY) + 1)
"""It is too large to be packed, so each replica is a file in Swift's layout."""
_VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def prepared(directory, **options):
    """Returns an initialized Cluster with POLICIES, the storage class COLD, and multipart parts of any size."""
    policies = [f"{name}:{scheme}" for name, scheme in POLICIES.items()]
    cluster = Cluster(directory, part_power=4, policies=policies, **options).init()
    cluster.wait_for_slow_nodes()  # A copy on a handoff would make up for one that a test removes.
    cluster.wait_for_slow_rows()  # No updater would deliver a row that is left to it.
    cluster.configure("filter:s3api", "min_segment_size", 1)
    cluster.configure_cluster("storage-policy:1", "storage_classes", "COLD")
    return cluster


class Bucket:
    """A new bucket, and the requests that fill it."""

    def __init__(self, cluster, name, policy):
        self.cluster, self.name, self.policy = cluster, name, policy
        self.body = FILE_BODY if policy == "files" else BODY
        self.s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        assert cluster.request("PUT", f"/{name}", headers={"X-Storage-Policy": policy})[0] == 201

    def ask(self, method, key="", query="", body=b"", headers=None):
        answer = self.s3.ask(method, quote(f"/{self.name}/{key}".rstrip("/")) + query, body, headers)
        assert answer.status in (200, 204), answer
        return answer

    def put(self, key="key", body=None, **headers):
        """Returns the version id, if any. headers: With underscores for hyphens, and without x-amz-."""
        body = self.body if body is None else body
        return self.ask("PUT", key, "", body, _amz(headers)).headers.get("x-amz-version-id")

    def keep_versions(self):
        self.ask("PUT", query="?versioning", body=_VERSIONING)

    def snapshot(self, name="monday"):
        self.ask("PUT", query=f"?snapshots&name={name}")

    def restore(self, version_id, key="key"):
        assert self.cluster.request("PUT", f"/{self.name}/{key}", query=f"?version-id={version_id}&restore")[0] == 201

    def upload(self, key="key", *, completes=True, count=2, **headers):
        """Returns the id of a multipart upload."""
        (upload,) = self.ask("POST", key, "?uploads", headers=_amz(headers)).texts("UploadId")
        parts = ""
        for number in range(1, count + 1):
            etag = self.ask("PUT", key, f"?uploadId={upload}&partNumber={number}", self.body).headers["etag"]
            parts += f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
        if completes:
            document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
            assert not self.ask("POST", key, f"?uploadId={upload}", document).code
        return upload

    def large_object(self, key="key", segment="segment", *, is_apart=False):
        """is_apart: The segment is in BUCKET_segments, as a bucket with snapshots demands."""
        path = f"/{self.name}_segments/{key}/{segment}" if is_apart else f"/{self.name}/{segment}"
        if is_apart:
            assert self.cluster.request("PUT", f"/{self.name}_segments")[0] == 201
            assert self.cluster.request("PUT", path, b"segment")[0] == 201
        else:
            self.put(segment)
        manifest = json.dumps([{"path": path}]).encode()
        assert self.cluster.request("PUT", f"/{self.name}/{key}", manifest, query="?multipart-manifest=put")[0] == 201

    def command(self, *words):
        """Runs a command for objects, such as `bucket set`."""
        environ = {"ST_AUTH": self.cluster.auth_url, "ST_USER": "admin:admin", "ST_KEY": self.cluster.key()}
        code, output, error = objstore(*words, environ=environ)
        assert code == 0, output + error

    def path(self, key="key"):
        return f"{self.name}/{key}"

    def version(self, version_id, key="key"):
        return self.path(entry_name(key, Timestamp.parse(version_id)))

    def part(self, upload, number=1):
        return f"\0uploads\0{self.name}/\0part\0{upload}\0{number:05}"


def _amz(headers):
    return {f"x-amz-{name.replace('_', '-')}": value for name, value in headers.items()}


class Drives:
    """The drives of a cluster. The servers may be running, because processes share a drive through its locks."""

    def __init__(self, cluster):
        self.etc = cluster.directory.etc
        self.disks = Disks(self.etc, read_servers(cluster.directory))
        self._engines = {}

    # Objects

    def copies(self, path):
        """Returns the policy, the partition, the hash and the place of each copy of an object."""
        hash_hex = self.disks.cluster.secrets.hash_path(*_full(path).split("/", 2))
        found = []
        for index, ring in self.disks.object_rings.items():
            partition = ring.partition(bytes.fromhex(hash_hex))
            homes = self.disks.homes(ring, partition)
            for place in (*homes, *(each for each in self.disks.places(ring) if each not in homes)):
                if self._engine(place, index).live(_address(place, index, partition, hash_hex)).names:
                    found.append((index, partition, hash_hex, place))
        return found

    def lose(self, path, count=None):
        """Removes all copies of an object, or the first ones, without a tombstone."""
        self.remove(self.copies(path)[:count])

    def remove(self, copies):
        """Removes some of the results of copies()."""
        assert copies
        for index, partition, hash_hex, place in copies:
            handle = self._engine(place, index).partition(place.device, index, str(partition))
            stored = [each for each in handle.inventory(hash_hex[-3:]) if each.hash_hex == hash_hex]
            assert handle.remove_confirmed(hash_hex[-3:], stored, None) == 1

    def lose_with_markers(self, path, count=None):
        """Works like lose(), but the drives remember what they had."""
        for index, partition, hash_hex, place in self.copies(path)[:count]:
            names = self._engine(place, index).live(_address(place, index, partition, hash_hex)).names
            self.lose(path, 1)
            DamageMarkers(Fs(), str(place.path), policy_directory("objects", index)).add(hash_hex, names)

    def markers(self):
        return sorted(file for place in self.places() for file in Path(place.path).glob("damaged/*/*/*/*"))

    def corrupt(self, path, count=None):
        """Flips a bit in the body of all copies, or of the first ones."""
        for file, offset in self.bodies(path)[:count]:
            flip_bit(file, offset + 100)

    def bodies(self, path):
        """Returns the file and the offset of the body of each copy."""
        found = []
        for index, partition, hash_hex, place in self.copies(path):
            drive = DriveObjects(place.path, index)
            found.append(drive.body_place(partition, hash_hex, resolve(drive.names(partition, hash_hex)).data.name))
        return found

    def change(self, path, method, count=None):
        """Stores a tombstone or a POST on all drives that have an object, or on the first ones, without a row."""
        now = SystemClock().now()
        for index, partition, hash_hex, place in self.copies(path)[:count]:
            address = _address(place, index, partition, hash_hex)._replace(name=f"/{_full(path)}")
            if method == "DELETE":
                self._engine(place, index).delete(address, now)
            else:
                self._engine(place, index).post(address, now, {"x-object-meta-color": "red"}, None)

    def store(self, path, policy_index, places):
        """Copies an object of a replicated policy to some drives of any replicated policy."""
        index, partition, hash_hex, source = self.copies(path)[0]
        address = _address(source, index, partition, hash_hex)._replace(name=f"/{_full(path)}")
        with self._engine(source, index).open(address) as stored:
            body = stored.body.pread(stored.size, 0)
            for place in places:
                target = address._replace(device=place.device, policy_index=policy_index)
                self._engine(place, policy_index).store(target, body, stored.crc32c, stored.timestamp, stored.headers)

    def unpack(self, path):
        """Replaces the records of a replicated object with files in Swift's layout, as an old store has them."""
        for copy in self.copies(path):
            index, partition, hash_hex, place = copy
            address = _address(place, index, partition, hash_hex)._replace(name=f"/{_full(path)}")
            with self._engine(place, index).open(address) as stored:
                body = stored.body.pread(stored.size, 0)
            self.remove([copy])
            with tempfile.TemporaryDirectory(dir=self.etc.parent) as scratch:
                Path(scratch, place.device).mkdir()
                devices = Devices(Path(scratch), mount_check=False)
                # Without a partition power, the engine writes only files.
                files = PackedEngine(devices, self.disks.cluster.secrets, SystemClock(), lambda index: None)
                files.store(address, body, stored.crc32c, stored.timestamp, stored.headers)
                below = Path(policy_directory("objects", index), str(partition))
                folder = below / hash_hex[-3:] / hash_hex
                shutil.copytree(Path(scratch, place.device, folder), place.path / folder)
            with open(place.path / below / "hashes.invalid", "a") as invalid:
                invalid.write(f"{hash_hex[-3:]}\n")

    def places(self, policy_index=0):
        return self.disks.places(self.disks.object_rings[policy_index])

    def body_of(self, bucket):
        """Returns the path of the only body that a bucket has in the storage class COLD."""
        container = f"/{BODIES_ACCOUNT}/\0001\0COLD\0{ACCOUNT}\0{bucket}"
        (name,) = self.listed(container)
        return f"{container}/{name}"

    # Databases

    def databases(self, path):
        """Returns the file of each replica of an account or a container, after its pending rows are merged."""
        names = _full(path).split("/")
        kind = "account" if len(names) == 1 else "container"
        ring, hash_hex = self.disks.rings[kind], self.disks.cluster.secrets.hash_path(*names)
        partition, found = ring.partition(bytes.fromhex(hash_hex)), []
        for place in self.disks.homes(ring, partition):
            with closing(account_databases() if kind == "account" else container_databases()) as databases:
                databases.at(str(place.path), str(partition), hash_hex).flush()
            found += sorted(Path(place.path, f"{kind}s", str(partition), hash_hex[-3:], hash_hex).glob("*.db"))[-1:]
        assert found
        return found

    def sql(self, path, statement, values=(), count=None):
        """Runs a statement on all replicas of a database, or on the first ones. Returns the last one's rows."""
        for file in self.databases(path)[:count]:
            with closing(when_unlocked(connect, str(file))) as connection:
                connection.execute("PRAGMA busy_timeout = 60000")  # The server may be merging pending rows.
                rows = connection.execute(statement, values).fetchall()
        return rows

    def listed(self, container):
        return [name for (name,) in self.sql(container, "SELECT name FROM object WHERE NOT deleted")]

    def lose_row(self, path, count=None):
        """Removes the row of an object or a container from all replicas of its listing, or from the first ones."""
        *parent, name = _full(path).split("/", 2)
        table = "object" if len(parent) == 2 else "container"
        self.sql("/" + "/".join(parent), f"DELETE FROM {table} WHERE name = ?", (name,), count)

    def lose_database(self, path, count=None):
        """Removes the first replicas of a database, or all, also those on the drives of an earlier ring."""
        folders = [file.parent for file in self.databases(path)[:count]]
        if count is None:
            folders = list(self.etc.parent.glob("/".join(("nodes/*/*", *folders[0].parts[-4:]))))
        for folder in folders:
            shutil.rmtree(folder)

    def lose_second_copies(self, path):
        """Removes the second copies of a database's settings, which would reveal a loss and make up for it."""
        hash_hex = self.disks.cluster.secrets.hash_path(*_full(path).split("/"))
        for file in self.etc.parent.glob(f"nodes/*/*/settings/*/{hash_hex}"):
            file.unlink()

    def erase(self, path):
        """Removes every trace of an object: its copies and its rows."""
        self.lose(path)
        self.lose_row(path)

    def _engine(self, place, index):
        if place.path not in self._engines:
            cluster = self.disks.cluster
            context = EngineContext(
                Devices(Path(place.path).parent, mount_check=False),
                cluster.secrets,
                SystemClock(),
                Fs(),
                part_power=part_powers(self.etc, cluster.policies),
            )
            self._engines[place.path] = engines_for(cluster.policies, context)
        return self._engines[place.path][index]


def _full(path):
    return path[1:] if path.startswith("/") else f"{ACCOUNT}/{path}"


def _address(place, index, partition, hash_hex):
    return ObjectAddress(place.device, str(partition), index, "", hash_hex)
