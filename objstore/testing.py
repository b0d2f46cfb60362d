"""A temporary store for the tests of other programs. It imports only the standard library.

    with temporary_store(buckets=["photos"]) as store:
        boto3.client("s3", **store.boto3_arguments).put_object(Bucket="photos", Key="a", Body=b"1")

Each store is an `objstore up --dev` in its own directory and on its own ports. Its standard input is a pipe from the
test process, and it stops when that pipe is closed, so it does not outlive a test process that was killed.
"""

import configparser
import os
import secrets
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

_ATTEMPTS = 3
"""Another program can take a port between its selection and the start."""
_POLL_S = 0.02
_STOP_S = 10.0


class StoreStartError(RuntimeError):
    """A temporary store did not start. The message includes its output."""


@dataclass(frozen=True, slots=True)
class TemporaryStore:
    """A running store. `directory` is the DIR of the objstore commands."""

    endpoint: str
    access_key: str
    secret_key: str = field(repr=False)
    directory: Path
    region: str = "us-east-1"

    @property
    def boto3_arguments(self) -> dict[str, str]:
        """The keyword arguments for boto3.client("s3") and boto3.resource("s3")."""
        keys = {"aws_access_key_id": self.access_key, "aws_secret_access_key": self.secret_key}
        return {"endpoint_url": self.endpoint, "region_name": self.region, **keys}

    @property
    def environ(self) -> dict[str, str]:
        """The variables that direct the AWS SDKs and the aws command to this store."""
        keys = {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": self.secret_key}
        return {"AWS_ENDPOINT_URL": self.endpoint, "AWS_REGION": self.region, "AWS_DEFAULT_REGION": self.region, **keys}


@contextmanager
def temporary_store(
    *, buckets: Sequence[str] = (), access_key: str = "", secret_key: str = "", timeout_s: float = 120.0
) -> Iterator[TemporaryStore]:
    """Starts an empty store, and afterwards stops it and deletes its data. Raises StoreStartError.

    buckets: The buckets to create, each as NAME or NAME:public.
    access_key, secret_key: The owner's keys. They are random by default.
    timeout_s: The time to wait for the store to become ready.
    """
    if sys.platform != "linux":
        raise StoreStartError("objstore: Linux is needed; on this system, run the container image for your tests")
    access_key, secret_key = access_key or secrets.token_hex(10), secret_key or secrets.token_hex(20)
    environ = {name: value for name, value in os.environ.items() if not name.startswith(("OBJSTORE_", "NOTIFY_SOCKET"))}
    environ |= {"OBJSTORE_ACCESS_KEY": access_key, "OBJSTORE_SECRET_KEY": secret_key}
    environ["OBJSTORE_BUCKETS"] = buckets if isinstance(buckets, str) else ",".join(buckets)
    for attempts_left in reversed(range(_ATTEMPTS)):
        with ExitStack() as stack:
            try:
                directory = stack.enter_context(_running(environ, timeout_s))
            except StoreStartError as error:
                if attempts_left and "in use" in str(error):
                    continue
                raise
            yield TemporaryStore(_endpoint(directory), access_key, secret_key, directory)
            return


@contextmanager
def _running(environ: dict[str, str], timeout_s: float) -> Iterator[Path]:
    """Yields the directory of a store once it is ready."""
    with tempfile.TemporaryDirectory(prefix="objstore-") as root, tempfile.TemporaryFile("ab+") as output:
        command = [sys.executable, "-P", "-m", __name__, root]
        with subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=output, stderr=output, env=environ, start_new_session=True
        ) as process:
            try:
                _wait_until_ready(process, output.fileno(), timeout_s)
                yield Path(root)
            finally:
                process.terminate()
                try:
                    process.wait(_STOP_S)
                except subprocess.TimeoutExpired:
                    process.kill()


def _wait_until_ready(process: subprocess.Popen[bytes], output_fd: int, timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while True:
        has_ended = process.poll() is not None
        text = os.pread(output_fd, 1 << 16, 0).decode(errors="replace")
        if has_ended:
            raise StoreStartError(f"the store exited with code {process.returncode}:\n{text}")
        if "\nready: " in f"\n{text}":
            return
        if time.monotonic() >= deadline:
            raise StoreStartError(f"the store was not ready within {timeout_s:g} s:\n{text}")
        time.sleep(_POLL_S)


def _endpoint(directory: Path) -> str:
    ini = configparser.ConfigParser(interpolation=None)
    ini.read(directory / "etc" / "proxy-server.conf", encoding="utf-8")
    return f"http://{ini['DEFAULT']['bind_ip']}:{ini['DEFAULT']['bind_port']}"


def _serve(directory: str) -> int:
    """Runs in the store's process. The kernel sends it SIGTERM when its standard input is closed."""
    import fcntl  # Windows lacks it, and must get as far as the check of the platform.

    fcntl.fcntl(0, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(0, fcntl.F_SETSIG, signal.SIGTERM)
    fcntl.fcntl(0, fcntl.F_SETFL, fcntl.fcntl(0, fcntl.F_GETFL) | os.O_ASYNC)
    try:
        if select.select([0], [], [], 0)[0]:  # The test process has ended already.
            return 1
        from objstore.cli.main import main

        return main(["up", directory, "--dev", "--port", "0", "--no-console"])
    finally:
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(_serve(sys.argv[1]))
