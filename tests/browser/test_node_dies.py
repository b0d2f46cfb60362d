"""An upload through the console is unaffected when a storage node dies."""

import hashlib

import pytest

from tests.support.cluster import Cluster, until

SIZE = 200 * 1024 * 1024


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("dying") / "c", nodes=4, has_console=True) as found:
        yield found


@pytest.mark.long
def test_a_folder_and_a_large_file_arrive_while_a_node_dies(owner, ask, cluster, tmp_path):
    folder, film = tmp_path / "trip", tmp_path / "film"
    folder.mkdir()
    for number in range(20):
        (folder / f"{number}.txt").write_text(f"day {number}")
    with open(film, "wb") as file:
        file.truncate(SIZE)
    until(lambda: ask("PUT", "/c")[0] in (201, 202), "there is a container")
    owner.goes_to("#/in/c")
    owner.sees("No objects yet.")
    owner.chooses([film])
    owner.chooses([folder], is_folder=True)
    until(lambda: owner.runs("return document.querySelector('progress').value") > SIZE / 50, "the film is on its way")
    cluster.kill_node("n2")
    owner.sees("21 of 21 files uploaded")
    assert hashlib.md5(ask("GET", "/c/film")[2]).hexdigest() == hashlib.md5(bytes(SIZE)).hexdigest()
    assert [ask("GET", f"/c/trip/{number}.txt")[2] for number in range(20)] == [b"day %d" % n for n in range(20)]
    assert owner.complaints() == []
