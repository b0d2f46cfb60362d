"""cli/cluster/banner.py: the region in the hints for S3 clients, and the cluster's administrator."""

import shlex

import pytest

from objstore.cli.cluster.banner import LINKS_REGION, banner, region_for
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup import console_file
from objstore.proxy.s3.settings import S3Settings
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import objstore


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({}, LINKS_REGION),
        ({"location": "eu-west-1"}, LINKS_REGION),
        ({"location": "eu-central-1"}, "eu-central-1"),
        ({"location": "rack-1"}, "rack-1"),
        ({"location": "eu-west-1", "check_region": "yes"}, "eu-west-1"),
    ],
    ids=str,
)
def test_clients_are_told_a_region_for_which_they_sign_links_by_version_4(settings, expected):
    assert region_for(S3Settings.from_pairs(settings)[0]) == expected


@pytest.mark.parametrize(("replicas", "expected"), [(1, "1, so a failed drive"), (2, ""), (9, "2 of 9 until you add")])
def test_a_lack_of_replicas_is_reported(tmp_path, replicas, expected):
    assert objstore("init", tmp_path, "--nodes", 2, "--replicas", replicas, "--port", 0, "--part-power", 2)[0] == 0
    lines = banner(ClusterDirectory(tmp_path), {}, shows_key=False, is_detached=True)
    found = [line for line in lines if line.startswith(f"  replicas   {expected}")]
    assert len(found) == bool(expected)


@pytest.fixture
def directory(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 1, "--replicas", 1, "--port", 0, "--part-power", 4)
    assert code == 0, error
    found = ClusterDirectory(tmp_path / "c")
    console_file.make(found, Fs())
    return found


def operator(directory, *, shows_key):
    lines = banner(directory, {}, shows_key=shows_key, is_detached=True)
    return next(line for line in lines if line.startswith("  operator"))


def test_who_administers_the_cluster_is_told_below_the_consoles_address(directory):
    key = objstore("user", "key", directory.root, "cluster:admin")[1].strip()
    assert f"cluster:admin, key {key} " in operator(directory, shows_key=True)
    assert key not in operator(directory, shows_key=False)


def test_a_cluster_without_such_a_user_is_told_how_to_make_one(directory):
    objstore("user", "remove", directory.root, "cluster:admin")
    command = operator(directory, shows_key=False).partition("none yet; create one with: objstore ")[2]
    assert objstore(*shlex.split(command))[0] == 0
    assert "cluster:admin" in operator(directory, shows_key=False)
