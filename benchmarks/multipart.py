"""Measures S3 multipart uploads with many parts.

    python -m benchmarks.multipart [--parts N] [--nodes 1] [--json]

For an upload of N parts and one of 10 parts, the benchmark prints the duration of the completion and the median latency
of a 64 KiB read from the middle of the object. The targets are that 10,000 parts complete within 5 s, and that the read
costs about the same for both objects. All parts except the middle one are short, so the benchmark lowers
min_segment_size.
"""

import argparse
import re
import sys
import tempfile
import time
from collections.abc import Mapping
from hashlib import md5
from pathlib import Path
from statistics import median

from benchmarks.load import Small, run
from benchmarks.report import show
from tests.s3.signing import Signer
from tests.support.cluster import Cluster
from tests.support.s3 import signed_headers

_USER = "admin:admin"
_CONNECTIONS = 8
_SHORT, _LONG = b"x" * 16, b"y" * (1 << 17)
_READ_BYTES = 1 << 16
_READS = 200


class Client:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._signer = Signer(_USER, cluster.key(_USER))
        self._host = "{}:{}".format(*cluster.address)

    def ask(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> bytes:
        signed = signed_headers(self._signer, self._host, method, target, body)
        signed.pop("host")
        response = self._cluster.ask(method, target, {**signed, **(headers or {})}, body)
        assert response.status in (200, 206), (target, response.status, response.body[:500])
        return response.body

    def begin(self, path: str) -> str:
        """Starts an upload and returns its id."""
        match = re.search("<UploadId>(.+)</UploadId>", self.ask("POST", f"{path}?uploads").decode())
        assert match is not None
        return match[1]

    def etags(self, path: str, upload: str) -> dict[int, str]:
        """Returns the ETags of the uploaded parts, by part number."""
        text = self.ask("GET", f"{path}?uploadId={upload}").decode()
        found = re.findall("<PartNumber>([0-9]+)</PartNumber>.*?<ETag>(?:&quot;)?([0-9a-f]+)", text, re.DOTALL)
        return {int(number): etag for number, etag in found}

    def complete(self, path: str, upload: str, etags: Mapping[int, str]) -> None:
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>" for number, etag in etags.items()
        )
        document = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        self.ask("POST", f"{path}?uploadId={upload}", document)

    def put_all(self, targets: list[str], body: bytes) -> None:
        signed = [signed_headers(self._signer, self._host, "PUT", target, body) for target in targets]
        lines = ["".join(f"{name}: {value}\r\n" for name, value in headers.items()) for headers in signed]
        run(Small(self._cluster.address, "PUT", targets, (), body, _CONNECTIONS, 900.0, lines=lines))


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.multipart")
    parser.add_argument("--parts", type=int, default=10_000)
    parser.add_argument("--nodes", type=int, default=4, help="number of nodes; a single node stores one replica")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args(argv)
    counts = (10, options.parts)
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder) / "cluster", nodes=options.nodes, replicas=min(3, options.nodes))
        cluster.configure("filter:s3api", "min_segment_size", 1)
        try:
            cluster.start("--no-daemons")
            client = Client(cluster)
            client.ask("PUT", "/bench")
            complete_s = {count: completed(client, f"/bench/{count}", count) for count in counts}
            reads: dict[int, list[float]] = {count: [] for count in counts}
            for _ in range(_READS):  # The reads alternate, so that other load affects both objects equally.
                for count in counts:
                    reads[count].append(read(client, f"/bench/{count}", count))
        finally:
            cluster.close()
    results = {
        f"{count} parts": {"complete_s": complete_s[count], "read_64_kib_ms": median(reads[count]) * 1000}
        for count in counts
    }
    show(results, as_json=options.json, decimals=2)
    return 0


def completed(client: Client, path: str, count: int) -> float:
    """Uploads `count` parts and returns the seconds needed to complete the upload."""
    upload, middle = client.begin(path), count // 2
    numbers = [number for number in range(1, count + 1) if number != middle]
    client.put_all([f"{path}?partNumber={number}&uploadId={upload}" for number in numbers], _SHORT)
    client.put_all([f"{path}?partNumber={middle}&uploadId={upload}"], _LONG)
    etags = {number: md5(_LONG if number == middle else _SHORT).hexdigest() for number in range(1, count + 1)}
    started = time.monotonic()
    client.complete(path, upload, etags)
    return time.monotonic() - started


def read(client: Client, path: str, count: int) -> float:
    """Returns the seconds needed to read 64 KiB of the long middle part."""
    first = (count // 2 - 1) * len(_SHORT)
    started = time.monotonic()
    body = client.ask("GET", path, headers={"Range": f"bytes={first}-{first + _READ_BYTES - 1}"})
    elapsed_s = time.monotonic() - started
    assert body == _LONG[:_READ_BYTES]
    return elapsed_s


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
