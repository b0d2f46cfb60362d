"""mc, aws and restic with buckets that have object lock."""

import json
import os
from pathlib import Path

import pytest

from tests.clients import s3
from tests.clients.drivers import ADMIN, ClientFailed, Command
from tests.clients.machine import MC
from tests.clients.tools import from_conda_forge, python_with
from tests.support.object_lock import in_days
from tests.support.packages import programs

pytestmark = pytest.mark.long


@pytest.fixture
def mc(cluster, tmp_path):
    environ = {"MC_CONFIG_DIR": str(tmp_path / "mc"), "MC_UPDATE": "off", "NO_PROXY": "*"}
    command = Command(from_conda_forge("mc", MC), environ)
    command.output(["alias", "set", "store", cluster.endpoint, ADMIN, cluster.key(ADMIN), "--api", "S3v4"])
    return lambda *arguments: command.output(["--json", *arguments])


def test_mc_sets_and_lifts_retention_and_legal_holds(mc, tmp_path):
    (tmp_path / "file").write_bytes(os.urandom(20 << 20))  # mc uploads this in parts.
    mc("mb", "--with-lock", "store/by-mc")
    mc("retention", "set", "--default", "governance", "30d", "store/by-mc")
    assert json.loads(mc("retention", "info", "--default", "store/by-mc"))["validity"] == "30DAYS"
    mc("cp", str(tmp_path / "file"), "store/by-mc/k")
    mc("retention", "set", "governance", "1y", "store/by-mc/k")
    assert json.loads(mc("retention", "info", "store/by-mc/k"))["mode"] == "GOVERNANCE"
    mc("legalhold", "set", "store/by-mc/k")
    assert json.loads(mc("legalhold", "info", "store/by-mc/k"))["legalhold"] == "ON"
    remove = ("rm", "--version-id", json.loads(mc("stat", "store/by-mc/k"))["versionID"], "store/by-mc/k")
    with pytest.raises(ClientFailed, match="legal hold"):
        mc(*remove, "--bypass")
    mc("legalhold", "clear", "store/by-mc/k")
    with pytest.raises(ClientFailed, match="governance mode"):
        mc(*remove)
    mc("retention", "clear", "store/by-mc/k")
    mc(*remove)
    mc("rb", "store/by-mc")


def test_aws_cannot_delete_a_version_in_compliance_mode(cluster):
    command = Command(python_with("s3").parent / "aws", s3.environ(cluster))

    def aws(operation, *arguments):
        return json.loads(command.output(["s3api", operation, "--bucket", "by-aws", *arguments]) or "{}")

    aws("create-bucket", "--object-lock-enabled-for-bucket")
    lock = ("--object-lock-mode", "COMPLIANCE", "--object-lock-retain-until-date", until := in_days(1))
    version = aws("put-object", "--key", "k", "--body", __file__, *lock)["VersionId"]
    assert aws("get-object-retention", "--key", "k")["Retention"]["RetainUntilDate"][:19] == until[:19]
    with pytest.raises(ClientFailed, match="AccessDenied"):
        aws("delete-object", "--key", "k", "--version-id", version, "--bypass-governance-retention")


def test_restic_works_in_a_bucket_with_a_default_retention(cluster, mc, tmp_path):
    mc("mb", "--with-lock", "store/by-restic")
    mc("retention", "set", "--default", "compliance", "1d", "store/by-restic")
    repository = {"RESTIC_REPOSITORY": f"s3:{cluster.endpoint}/by-restic", "RESTIC_PASSWORD": "secret"}
    program = programs({"restic": "restic"})["restic"]
    restic = Command(program, s3.environ(cluster) | repository | {"RESTIC_CACHE_DIR": str(tmp_path / "cache")})
    for arguments in (["init"], ["backup", str(Path(__file__).parent)], ["check", "--read-data"]):
        restic.output(arguments)
