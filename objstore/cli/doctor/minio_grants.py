"""The doctor's offer of minio_grants to a cluster that has minio_defaults and has never decided on it."""

from collections.abc import Iterator
from pathlib import Path

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.configuration.agreement import filter_section
from objstore.runtime.config.cluster import FILE_NAME, OWN_SECTION
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import boolean


def minio_grants_offer(etc: Path, proxy_conf: Path) -> Iterator[DoctorFinding]:
    try:
        proxy = read_ini(proxy_conf)
        section = filter_section(proxy, "s3api")
        has_minio_defaults = section and boolean.parse(proxy.pairs(section).get("minio_defaults", ""))
        is_decided = "minio_grants" in read_ini(etc / FILE_NAME, encoding="latin-1").entries(OWN_SECTION)
    except ConfigError, ValueError:
        return  # Other checks report these.
    if has_minio_defaults and not is_decided:
        yield DoctorFinding(
            "policies",
            "unlike on MinIO, s3:PutObject does not cover an upload's tags or its canned ACL, which the Docker "
            "registry and rclone send, and ListBuckets omits buckets that a user may list only in part",
            "decline with minio_grants=no, or widen the stored policies with: objstore config set DIR minio_grants=yes",
        )
