"""Drives that a real MinIO has written, and what it served from them."""

import base64
import hashlib
import os
import random
import shutil
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from objstore.core.ellipses import expanded
from objstore.runtime.checksum import hasher
from tests.clients import tools
from tests.s3.client import quoted
from tests.s3.minio import running_minio
from tests.support.importing import HOLD, KEY, RETENTION, VERSIONING, history, ok, put_parts, put_setting, s3_client
from tests.support.minio_start import MINIO

MIB = 1 << 20
ONE, FOUR = "d", "d{1...4}"
TAGS = "<Tagging><TagSet><Tag><Key>state</Key><Value>{}</Value></Tag></TagSet></Tagging>"
ODD_KEYS = ("a b+c%2F&=?.txt", "é/日本語", "folder/", "folder/inner", " lead and trail ", "line\nbreak", ".hidden")
CHECKSUMS = ("crc32", "crc32c", "sha1", "sha256")
LOCK = {"x-amz-bucket-object-lock-enabled": "true"}


@dataclass(frozen=True)
class Volume:
    """The drives of one MinIO in `folder`. `pattern` names them, with a space between pools."""

    folder: Path
    pattern: str = ONE

    @property
    def drives(self):
        return [self.folder / name for pool in self.pattern.split() for name in expanded(pool)]

    @property
    def pools(self):
        return [str(self.folder / pool) for pool in self.pattern.split()]

    @property
    def source(self):
        return ",".join(self.pools)

    @contextmanager
    def served(self, *flags, **variables):
        """Runs MinIO on the drives, without a KMS unless the variables name one, and yields the root user's client."""
        self.folder.mkdir(exist_ok=True)
        first, *others = self.pattern.split()
        program, words = str(tools.from_conda_forge("minio", MINIO)), [*(self.folder / each for each in others), *flags]
        more = {"MINIO_KMS_SECRET_KEY": "", **variables}
        with running_minio(program, self.folder, ("root", KEY), "localhost", more, first, words) as address:
            yield s3_client(address, "root")

    def copied_to(self, folder):
        shutil.copytree(self.folder, folder)
        return replace(self, folder=folder)

    def fingerprint(self, ignored=None):
        """Returns the content, the mode and the times of all files and folders, except below the name `ignored`."""
        found = {}
        for drive in self.drives:
            for parent, folders, files in os.walk(drive):
                folders[:] = [name for name in folders if name != ignored]
                for path in (Path(parent, name) for name in (*folders, *files)):
                    status, digest = path.lstat(), path.is_file() and hashlib.sha256(path.read_bytes()).digest()
                    found[path] = digest, status.st_mode, status.st_mtime_ns, status.st_ctime_ns
        return found


def content(size_bytes):
    return random.Random(size_bytes).randbytes(size_bytes)


def checksum_header(algorithm, body):
    digest = hasher(algorithm)
    digest.update(body)
    return {f"x-amz-checksum-{algorithm}": base64.b64encode(digest.digest()).decode()}


def fill(minio):
    """Creates the buckets plain, versions and locks, with objects of every kind that the import can read."""
    ok(minio.put("/plain"))
    headers = {"content-type": "text/x-tale", "cache-control": "max-age=3", "content-encoding": "gzip"}
    headers |= {"x-amz-meta-with_underscore": "a  b", "x-amz-tagging": "k=v%20w&empty="}
    for key in ODD_KEYS:
        ok(minio.put(f"/plain/{quoted(key)}", b"" if key.endswith("/") else key.encode(), headers))
    for size_bytes in (0, 1, 131_073, MIB, 2 * MIB + 333_333):
        ok(minio.put(f"/plain/size-{size_bytes}", content(size_bytes)))
    for algorithm in CHECKSUMS:
        ok(minio.put(f"/plain/{algorithm}", b"hello", checksum_header(algorithm, b"hello")))
    put_parts(minio, "/plain/parts", {2: content(5 * MIB + 1), 7: b"end"}, headers)
    put_parts(minio, "/plain/one-part", [b"only"])
    for size_bytes in (1000, 400_000):
        target = f"/plain/copied-onto-itself-{size_bytes}"
        ok(minio.put(target, content(size_bytes)))
        replaced = {"x-amz-copy-source": target, "x-amz-metadata-directive": "REPLACE", "x-amz-meta-new": "yes"}
        ok(minio.put(target, b"", replaced))
    ok(minio.ask("POST", "/plain/unfinished?uploads"))

    ok(minio.put("/versions"))
    ok(minio.put("/versions/a", b"before versioning"))
    put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
    ids = [ok(minio.put("/versions/a", content(size))).headers["x-amz-version-id"] for size in (10, 300_000, 20)]
    ok(minio.delete(f"/versions/a?versionId={ids[2]}"))
    put_setting(minio, f"/versions/a?tagging&versionId={ids[0]}", TAGS.format("changed"))
    ok(minio.put("/versions/b", b"deleted"))
    ok(minio.delete("/versions/b"))

    ok(minio.put("/locks", headers=LOCK))
    for key in ("held", "retained", "free"):
        ok(minio.put(f"/locks/{key}", key.encode()))
    put_setting(minio, "/locks/held?legal-hold", HOLD.format("ON"))
    put_setting(minio, "/locks/retained?retention", RETENTION.format("GOVERNANCE", 2099))
    return histories(minio)


def histories(client, suffix="", buckets=("plain", "versions", "locks")):
    return {bucket: history(client, bucket + suffix) for bucket in buckets}


def flip(path, offset=-1):
    """Changes one byte of a file."""
    data = bytearray(path.read_bytes())
    data[offset] ^= 0x55
    path.write_bytes(data)
