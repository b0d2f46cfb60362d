"""Measures `objstore server` on MinIO's drives, and compares it with PUTs of the same objects.

    python -m benchmarks.takeover [--objects 5000] [--bytes 4096] [--versioned] [--drives 4] [--move]
    unshare -m --propagation private python -m benchmarks.takeover --hard-disks

MinIO writes a sample of the objects. The other keys are copies of the sample's folders, because MinIO would need more
than an hour for a million. The takeover's CPU time is that of all processes until the store is ready, less that of the
takeover of an empty bucket. The PUTs then go to another bucket of the same store on 16 connections, and their CPU time
is that of the servers alone. The target for small objects is a ratio of at most 1.5. They are repeated with the headers
of an import, which shows the least that a takeover through the API can cost.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from benchmarks import load
from benchmarks.cpu import cpu_s, tree_cpu_s
from objstore.core.imported_ids import GIVEN_ID
from objstore.proxy.authz.original_time import ORIGINAL_TIME
from tests.s3.client import Client
from tests.s3.signing import UNSIGNED, Signer
from tests.support.hard_disks import HardDisk
from tests.support.importing import KEY, VERSIONING, ok, put_setting
from tests.support.minio_drives import FOUR, ONE, Volume
from tests.support.minio_start import Container, quietly

_SAMPLE = 4
_KEYS_PER_FOLDER = 1000
_CONNECTIONS = 16
_PUTS_MAX, _PUT_BYTES_MAX = 20_000, 1 << 30
_SIGNED_AT_ONCE = 5000
_POLL_S = 0.5


@dataclass(frozen=True, slots=True)
class Usage:
    """importer_s: The share of cpu_s of the process that imports. peak_kib is its memory."""

    wall_s: float
    cpu_s: float
    importer_s: float
    peak_kib: int


def main(argv: Sequence[str], *, stdout: TextIO) -> int:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.takeover", description=(__doc__ or "").split("\n")[0])
    parser.add_argument("--objects", type=int, default=5000)
    parser.add_argument("--bytes", type=int, default=4096)
    parser.add_argument("--versioned", action="store_true")
    parser.add_argument("--drives", type=int, choices=(1, 4), default=1)
    parser.add_argument("--move", action="store_true")
    parser.add_argument("--hard-disks", action="store_true", help="simulate a hard disk for each drive")
    parser.add_argument("--directory", help="where the drives are (default: the temporary directory)")
    arguments = parser.parse_args(argv)
    count, body = arguments.objects, os.urandom(arguments.bytes)
    with tempfile.TemporaryDirectory(prefix="takeover-", dir=arguments.directory) as name:
        sample = Volume(Path(name, "sample"), ONE if arguments.drives == 1 else FOUR)
        with sample.served() as minio:
            _create_bucket(minio, "measured", is_versioned=arguments.versioned)
            for number in range(_SAMPLE):
                ok(minio.put(f"/measured/{number}", body))
        with _taken_over(sample, Path(name, "empty"), 0, arguments) as (_, _, fixed):
            pass
        with _taken_over(sample, Path(name, "full"), count, arguments) as (container, pid, usage):
            client = container.client("root", KEY)
            assert ok(client.get(f"/measured/{_key(count - 1)}")).body == body
            for bucket in ("written", "imported"):
                _create_bucket(client, bucket, is_versioned=arguments.versioned)
            put_count = max(min(count, _PUTS_MAX, _PUT_BYTES_MAX // max(len(body), 1)), 1)
            put_cpu_s, put_wall_s = _puts(container.address, pid, "written", put_count, body, {})
            headers = {GIVEN_ID: "an-id"} if arguments.versioned else {"if-none-match": "*"}
            headers[ORIGINAL_TIME] = "1600000000"
            least_s, _ = _puts(container.address, pid, "imported", put_count, body, headers)
    each_ms, put_ms = (usage.cpu_s - fixed.cpu_s) / count * 1000, put_cpu_s / put_count * 1000
    importer_ms = (usage.importer_s - fixed.importer_s) / count * 1000
    rate = count * len(body) / max(usage.wall_s - fixed.wall_s, _POLL_S) / 1e6
    lines = (
        f"empty bucket: {fixed.wall_s:.1f} s, {fixed.cpu_s:.1f} CPU-s",
        f"{count} objects: {usage.wall_s:.1f} s, {usage.cpu_s:.1f} CPU-s, importer's peak {usage.peak_kib >> 10} MiB",
        f"takeover: {each_ms:.2f} CPU-ms for each object, of which the importer {importer_ms:.2f}; {rate:.1f} MB/s",
        f"{put_count} PUTs: {put_ms:.2f} CPU-ms for each object; {put_count * len(body) / put_wall_s / 1e6:.1f} MB/s",
        f"the same with the headers of an import: {least_s / put_count * 1000:.2f} CPU-ms for each object",
        f"ratio of the CPU times: {each_ms / put_ms:.2f}",
    )
    print(*lines, sep="\n", file=stdout)
    return 0


def _create_bucket(client: Client, name: str, *, is_versioned: bool) -> None:
    ok(client.put(f"/{name}"))
    if is_versioned:
        put_setting(client, f"/{name}?versioning", VERSIONING.format("Enabled"))


def _key(number: int) -> str:
    return f"{number // _KEYS_PER_FOLDER:04}/{number:08}"


@contextmanager
def _taken_over(
    sample: Volume, folder: Path, count: int, arguments: argparse.Namespace
) -> Iterator[tuple[Container, int, Usage]]:
    """Yields the store when it is ready, with its first process and what it has used."""
    volume = Volume(folder, sample.pattern)
    folder.mkdir()
    with ExitStack() as stack:
        disks = [stack.enter_context(HardDisk(each)) for each in volume.drives if arguments.hard_disks]
        for source, drive in zip(sample.drives, volume.drives, strict=True):
            _fill(source, drive, count)
        for disk in disks:
            disk.empty_caches()
        container = stack.enter_context(Container("objstore", folder))
        command = [container.program, "server", volume.source, "--address", "{}:{}".format(*container.address)]
        command += ["--console-address", f"127.0.0.1:{container.console_port}"]
        environ = container.environ | {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY}
        environ["OBJSTORE_IMPORT_MINIO"] = "move" if arguments.move else "true"
        del environ["OBJSTORE_PART_POWER"]
        output, began_s = stack.enter_context((folder / "output").open("wb")), time.monotonic()
        process = stack.enter_context(subprocess.Popen(command, env=environ, stdout=output, stderr=output))
        stack.callback(process.terminate)
        while not quietly(lambda: container.client().get("/minio/health/cluster").status == 200):
            assert process.poll() is None, container.output[-2000:]
            time.sleep(_POLL_S)
        assert f"Total: {count} copied" in container.output, container.output[-2000:]
        assert container.output.count("Total: ") == 1, "A request has failed, and the takeover has repeated its pass."
        peak_kib = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0])
        usage = Usage(time.monotonic() - began_s, tree_cpu_s(process.pid), cpu_s(process.pid), peak_kib)
        yield container, process.pid, usage


def _fill(sample: Path, drive: Path, count: int) -> None:
    """Gives a drive the sample's settings and `count` keys. Nothing of it stays in the cache of file contents."""
    shutil.copytree(sample / ".minio.sys", drive / ".minio.sys")
    os.utime(drive / ".minio.sys/tmp", (0, 0))  # A move would otherwise wait to be sure that MinIO has stopped.
    (drive / "measured").mkdir()
    folders = [sample / f"measured/{number}" for number in range(_SAMPLE)]
    files = [
        [(str(path.relative_to(folder)), path.read_bytes()) for path in folder.rglob("*") if path.is_file()]
        for folder in folders
    ]
    for number in range(count):
        for name, content in files[number % _SAMPLE]:
            path = f"{drive}/measured/{_key(number)}/{name}"
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "wb", buffering=0) as file:
                file.write(content)
    subprocess.run(["sync", "--file-system", drive], check=True)
    for parent, _, names in os.walk(drive / "measured"):
        for name in names:
            with open(f"{parent}/{name}", "rb", buffering=0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _puts(
    address: tuple[str, int], pid: int, bucket: str, count: int, body: bytes, more: dict[str, str]
) -> tuple[float, float]:
    """Returns the servers' CPU time and the elapsed time. Signatures expire, so they are made in rounds."""
    signer, host = Signer("root", KEY), {"Host": "{}:{}".format(*address), **more}
    used_s = elapsed_s = 0.0
    rounds = [range(start, min(start + _SIGNED_AT_ONCE, count)) for start in range(0, count, _SIGNED_AT_ONCE)]
    # The first round is not counted, because the servers have only just started.
    for numbers in (range(count, count + count // 10 + 1), *rounds):
        paths = [f"/{bucket}/{_key(number)}" for number in numbers]
        signed = (host | signer.header("PUT", path, host, UNSIGNED, time.time()) for path in paths)
        lines = ["".join(f"{name}: {value}\r\n" for name, value in headers.items()) for headers in signed]
        requests: load.Small | load.Large = (
            load.Small(address, "PUT", paths, (), body, _CONNECTIONS, 900.0, lines=lines)
            if len(body) < load.MIB
            else load.Large(address, "PUT", paths, (), len(body), _CONNECTIONS, 900.0, body, lines)
        )
        before_s, outcome = tree_cpu_s(pid), load.run(requests)
        assert outcome.count == len(paths)
        if numbers.start < count:
            used_s, elapsed_s = used_s + tree_cpu_s(pid) - before_s, elapsed_s + outcome.elapsed_s
    return used_s, elapsed_s


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], stdout=sys.stdout))
