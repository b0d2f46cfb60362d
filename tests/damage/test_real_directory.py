"""The files of a directory that real processes have used, some of which the simulator does not create."""

import pytest

from objstore.admin.node import daemons
from objstore.cluster.status.report import daemon_rows
from tests.damage.catalogue import KINDS, files_of, kind_of, unknown_files
from tests.damage.damage import Candidates, Damage, Harm
from tests.damage.structures import Region
from tests.support.cluster import Cluster, until

SUPERVISORS_KINDS = (
    "wake stamp", "statistics", "rsync settings", "log file", "supervisor's file", "counter", "known users",
    "confirmed time",
)  # fmt: skip


def new_cluster(root):
    return Cluster(root, nodes=1, replicas=1, part_power=1, has_console=True, reads_drives=True, combines_daemons=True)


def fill(cluster):
    for path, body in (("/bucket", b""), ("/bucket/small", b"small"), ("/bucket/large", bytes(2 << 20))):
        assert cluster.request("PUT", path, body)[0] == 201


def unknown_files_of(cluster):
    return [each for each in unknown_files(cluster.directory.root) if each != cluster.output_file.name]


def test_the_catalogue_knows_every_file_that_objstore_up_creates(tmp_path):
    with new_cluster(tmp_path) as cluster:
        fill(cluster)
        assert cluster.stop() == 0
        assert unknown_files_of(cluster) == []


def test_a_file_of_an_unknown_kind_is_noticed(tmp_path):
    for path in ("nodes/n1/d1/novel/file", "nodes/n1/d1/objects/packed/head", "etc/novel.json"):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).touch()

    assert unknown_files(tmp_path) == ["etc/novel.json", "nodes/n1/d1/novel/file"]


def test_only_real_processes_and_damage_create_the_kinds_that_no_seed_chooses():
    assert {each.name for each in KINDS if not each.weight} == {
        *SUPERVISORS_KINDS,
        "ballast",
        "quarantined file",
        "damage marker",
        "damaged configuration",
    }


@pytest.mark.long
@pytest.mark.parametrize("harm", [Harm.BIT, Harm.ZEROS, Harm.MISPLACED, Harm.TRUNCATION, Harm.MISSING])
def test_damage_to_the_files_that_the_simulator_lacks_is_invisible(tmp_path, harm):
    with new_cluster(tmp_path) as cluster:
        fill(cluster)
        until(lambda: len(daemon_rows(cluster.directory)) == len(daemons.names()), "every daemon has reported")
        assert cluster.stop() == 0
        assert unknown_files_of(cluster) == []
        cluster.output_file.unlink()
        paths = [each for each in files_of(tmp_path) if kind_of(each).name in SUPERVISORS_KINDS]
        assert {"cache/usage.db", "cache/requests.day", "log/supervisor.log"} <= set(paths)
        for path in paths:
            if (tmp_path / path).stat().st_size:
                Candidates(tmp_path, tmp_path).inflict(Damage(kind_of(path), harm, [(path, Region("", "", 1, 2))]))

        cluster.start()

        assert cluster.request("GET", "/bucket/small")[::2] == (200, b"small")
        assert cluster.request("PUT", "/bucket/new", b"new")[0] == 201
        assert cluster.request("GET", "/bucket")[::2] == (200, b"large\nnew\nsmall\n")
        assert cluster.stop() == 0
        cluster.assert_no_traceback()
