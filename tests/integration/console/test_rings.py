"""The rings as the console draws them."""

from tests.support.cluster import objstore


def test_each_drive_has_its_partitions_and_the_share_that_its_weight_asks_for(ask, directory):
    assert objstore("drive", "add", directory.root, "n1", "d2", "--weight", "300", "--yes")[0] == 0
    status, found = ask("GET", "rings")
    assert (status, found["version"], found["notes"]) == (200, 2, [])
    assert [ring["ring"] for ring in found["rings"]] == ["account", "container", "object"]
    for ring in found["rings"]:
        first, second = ring["shares"]
        assert (first["node"], first["drive"], second["drive"], second["zone"]) == ("n1", "d1", "d2", 1)
        assert first["partitions"] + second["partitions"] == 16 == first["wanted"] + second["wanted"]
        assert second["wanted"] == 12


def test_a_drained_drive_wants_nothing(ask, directory):
    assert objstore("drive", "add", directory.root, "n1", "d2", "--yes")[0] == 0
    assert objstore("drive", "drain", directory.root, "n1", "d1", "--yes")[0] == 0
    assert [share["wanted"] for share in ask("GET", "rings")[1]["rings"][0]["shares"]] == [0, 16]
