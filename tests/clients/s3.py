"""S3 command-line clients, configured as a user would, that upload, list, download and remove a tree of files.

Each must use only the credentials given here, because some would otherwise query the host's metadata service.
"""

import subprocess
from pathlib import Path
from typing import Protocol

from objstore.cli.cluster.banner import LINKS_REGION
from tests.clients.drivers import ADMIN, Command
from tests.clients.tools import python_with
from tests.support.cluster import Cluster
from tests.support.packages import programs

REGION = LINKS_REGION
"""As in the lines that `objstore up` prints: aws and boto3 sign URLs by version 4 then, without any configuration."""
_TRANSFERS = str(Path(__file__).with_name("with_transfers.py"))


class Driver(Protocol):
    """start_upload runs in the background, the others to their end. Trees keep their paths as keys."""

    name: str

    def make_bucket(self, bucket: str) -> None: ...
    def start_upload(self, source: Path, bucket: str) -> subprocess.Popen[str]: ...
    def names(self, bucket: str) -> list[str]: ...
    def download(self, bucket: str, target: Path) -> None: ...
    def remove(self, bucket: str) -> None:
        """With all that is in it."""


def environ(cluster: Cluster) -> dict[str, str]:
    """What SDKs read."""
    return {
        "AWS_ACCESS_KEY_ID": ADMIN,
        "AWS_SECRET_ACCESS_KEY": cluster.key(ADMIN),
        "AWS_DEFAULT_REGION": REGION,
        "AWS_ENDPOINT_URL": cluster.endpoint,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": "/dev/null",
        "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
        "NO_PROXY": "*",
    }


class Aws:
    """AWS's own command."""

    name = "aws"

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.command = Command(python_with("s3").parent / "aws", environ(cluster))

    def make_bucket(self, bucket: str) -> None:
        self.command.output(["s3", "mb", f"s3://{bucket}"])

    def start_upload(self, source: Path, bucket: str) -> subprocess.Popen[str]:
        return self.command.start(["s3", "sync", "--no-progress", str(source), f"s3://{bucket}"])

    def names(self, bucket: str) -> list[str]:
        found = self.command.output(
            ["s3api", "list-objects-v2", "--bucket", bucket, "--query", "Contents[].[Key]", "--output", "text"]
        )
        return found.splitlines()

    def download(self, bucket: str, target: Path) -> None:
        self.command.output(["s3", "sync", "--no-progress", f"s3://{bucket}", str(target)])

    def remove(self, bucket: str) -> None:
        self.command.output(["s3", "rb", "--force", f"s3://{bucket}"])


class Boto3:
    """The transfer manager of the SDK, as a program uses it (with_transfers.py)."""

    name = "boto3"

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.command = Command(python_with("s3"), environ(cluster))

    def make_bucket(self, bucket: str) -> None:
        self.command.output([_TRANSFERS, "make", bucket])

    def start_upload(self, source: Path, bucket: str) -> subprocess.Popen[str]:
        return self.command.start([_TRANSFERS, "up", bucket, str(source)])

    def names(self, bucket: str) -> list[str]:
        return self.command.output([_TRANSFERS, "names", bucket]).splitlines()

    def download(self, bucket: str, target: Path) -> None:
        self.command.output([_TRANSFERS, "down", bucket, str(target)])

    def remove(self, bucket: str) -> None:
        self.command.output([_TRANSFERS, "remove", bucket])


class S3cmd:
    name = "s3cmd"

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        host = "{}:{}".format(*cluster.address)
        config = folder / "s3cfg"
        config.write_text(
            f"[default]\naccess_key = {ADMIN}\nsecret_key = {cluster.key(ADMIN)}\nhost_base = {host}\n"
            f"host_bucket = {host}\nuse_https = False\nbucket_location = {REGION}\nguess_mime_type = False\n"
        )
        # Its script names no interpreter that has its modules.
        self._start = [str(python_with("s3").parent / "s3cmd"), "--config", str(config), "--quiet"]
        self.command = Command(python_with("s3"), {"NO_PROXY": "*", "HOME": str(folder)})

    def make_bucket(self, bucket: str) -> None:
        self.command.output([*self._start, "mb", f"s3://{bucket}"])

    def start_upload(self, source: Path, bucket: str) -> subprocess.Popen[str]:
        return self.command.start([*self._start, "sync", f"{source}/", f"s3://{bucket}/"])

    def names(self, bucket: str) -> list[str]:
        lines = self.command.output([*self._start[:-1], "ls", "--recursive", f"s3://{bucket}"]).splitlines()
        return [line.partition(f"s3://{bucket}/")[2] for line in lines]

    def download(self, bucket: str, target: Path) -> None:
        target.mkdir(exist_ok=True)
        self.command.output([*self._start, "sync", f"s3://{bucket}/", f"{target}/"])

    def remove(self, bucket: str) -> None:
        self.command.output([*self._start, "rb", "--recursive", "--force", f"s3://{bucket}"])


class Rclone:
    """Its s3 backend `here`, and its swift backend `there`: both are the same account."""

    name = "rclone"

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        s3 = {
            "TYPE": "s3",
            "PROVIDER": "Other",
            "ACCESS_KEY_ID": ADMIN,
            "SECRET_ACCESS_KEY": cluster.key(ADMIN),
            "ENDPOINT": cluster.endpoint,
            "REGION": REGION,
        }
        swift = {"TYPE": "swift", "AUTH": cluster.auth_url, "USER": ADMIN, "KEY": cluster.key(ADMIN)}
        options = {f"RCLONE_CONFIG_HERE_{name}": value for name, value in s3.items()}
        options |= {f"RCLONE_CONFIG_THERE_{name}": value for name, value in swift.items()}
        program = programs({"rclone": "rclone"})["rclone"]
        # It cannot take this one, which a machine may have set for others.
        more = {"RCLONE_CONFIG": "/dev/null", "NO_PROXY": "*", "AWS_CA_BUNDLE": ""}
        self.command = Command(program, options | more)

    def make_bucket(self, bucket: str) -> None:
        self.command.output(["mkdir", f"here:{bucket}"])

    def start_upload(self, source: Path, bucket: str) -> subprocess.Popen[str]:
        return self.command.start(["copy", "--retries", "1", str(source), f"here:{bucket}"])

    def names(self, bucket: str) -> list[str]:
        return self.command.output(["lsf", "--recursive", "--files-only", f"here:{bucket}"]).splitlines()

    def download(self, bucket: str, target: Path) -> None:
        self.command.output(["copy", "--retries", "1", f"here:{bucket}", str(target)])

    def remove(self, bucket: str) -> None:
        self.command.output(["purge", f"here:{bucket}"])
