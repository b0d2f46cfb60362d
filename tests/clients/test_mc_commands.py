"""The commands of `mc` that use MinIO's extensions of S3, against a real MinIO and a cluster of `objstore up`."""

import json
import shlex
import tarfile
import zipfile
from pathlib import Path

import pytest

from tests.clients import tools
from tests.clients.test_minio_admin import ROOT, cluster, run, stores  # noqa: F401

pytestmark = [pytest.mark.cluster, pytest.mark.long]

FIND = """
mb --with-versioning s/find
cp --attr Colour=red;Cache-Control=no-cache --tags a=b&k=v file s/find/red
cp --attr Colour=green --tags a=old file s/find/d/blue
cp --attr Colour=blue file s/find/d/blue
find s/find --tags a=b
find s/find --tags a=old --versions
find s/find --metadata colour=blue
find s/find --metadata colour=green --versions
mirror --preserve s/find/d s/find/mirror
find s/find --metadata X-Amz-Meta-Colour=bl.*
"""
PURGE = """
mb --with-versioning s/purge
cp file s/purge/a
cp file s/purge/a
rm s/purge/a
cp file s/purge/ab
cp file s/purge/d/1
cp file s/purge/d/e/2
cp file s/purge/dd
rm --force --purge s/purge/a
ls -r --versions s/purge
rm --force --purge s/purge/d
rm --force --purge s/purge/absent
ls -r --versions s/purge
mb --with-lock s/locked
cp file s/locked/a
rm --force --purge s/locked/a
ls -r --versions s/locked
rb --force s/purge
"""
SNOWBALL = """
mb s/snow
cp --attr snowball-auto-extract=true ../files.tar.gz s/snow/folder/files.tar.gz
ls -r s/snow
cp --attr snowball-auto-extract=true;minio-snowball-prefix=p;minio-snowball-ignore-dirs=true ../files.tar.gz s/snow/x
ls -r s/snow
cp --attr snowball-auto-extract=true file s/snow/no-archive
ilm rule add --expire-days 3 s/snow
ilm rule export s/snow
"""


def result(address, folder, line):
    """Returns whether a command has succeeded, and the entries that it has listed."""
    done = run(address, folder, ["mc", "--json", *shlex.split(line)])
    printed = [json.loads(each) for each in done.stdout.splitlines()] if line.startswith(("ls", "find")) else []
    return done.returncode == 0, [(each["key"], each["size"], each["etag"]) for each in printed]


@pytest.mark.parametrize("script", [FIND, PURGE, SNOWBALL], ids=["find", "purge", "snowball"])
def test_mc_gets_the_same_results_from_both_stores(stores, tmp_path, script):  # noqa: F811
    (tmp_path / "d").mkdir()
    (tmp_path / "d" / "file").write_text("content")
    with tarfile.open(tmp_path / "files.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "d", "./d")
    for line in script.strip().splitlines():
        theirs, ours = (result(address, tmp_path, line) for address in stores)
        assert ours == theirs, line
        assert ours[1] or not line.startswith(("ls", "find")), line


def test_the_sdk_gets_the_same_results_from_both_stores(stores, tmp_path):  # noqa: F811
    program = [tools.python_with("s3"), Path(__file__).with_name("with_minio_extensions.py")]
    theirs, ours = (run(address, tmp_path, [*program, address, *ROOT]) for address in stores)
    assert (theirs.returncode, ours.returncode) == (0, 0), theirs.stderr + ours.stderr
    assert json.loads(ours.stdout) == json.loads(theirs.stdout)
    assert len(json.loads(ours.stdout)) == 5


def test_stat_shows_the_usage_of_a_bucket(stores, tmp_path):  # noqa: F811
    """MinIO reports the same figures, but only after its scanner has passed."""
    for line in ("mb --with-versioning s/usage", "cp file s/usage/a", "cp file s/usage/a", "cp file s/usage/b"):
        assert result(stores[1], tmp_path, line)[0]
    usage = json.loads(run(stores[1], tmp_path, ["mc", "--json", "stat", "s/usage"]).stdout)["Usage"]
    assert (usage["size"], usage["objectsCount"], usage["versionsCount"]) == (3 * len("content"), 2, 3)


def test_listing_of_a_zip_archive_fails_instead_of_being_empty(stores, tmp_path):  # noqa: F811
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        archive.writestr("a", "content")
    for line in ("mb s/zip", "cp ../a.zip s/zip/a.zip"):
        assert result(stores[1], tmp_path, line)[0]
    done = run(stores[1], tmp_path, ["mc", "ls", "--zip", "s/zip/a.zip/"])
    assert done.returncode == 1 and "does not support" in done.stderr
