"""The campaign finds the bytes that it means, and judges the contents of drives, without any cluster."""

import sqlite3
from contextlib import closing
from copy import deepcopy

import pytest

from tests.damage.aftermath import Aftermath
from tests.damage.contents import DatabaseContents, DriveContents, Fact, StoredWrite
from tests.damage.structures import of_database
from tests.damage.violations import Broken

KEY = "objects", "0" * 32
WRITE = StoredWrite(KEY, "1600000000.00000.data", "/a/c/o", (1, 2))
ROW, QUOTA = Fact("row", "o", "etag"), Fact("setting", "a/c quota", "10")


def test_the_regions_of_a_database_are_its_values_on_every_page(tmp_path):
    path, names = tmp_path / "x.db", [f"name-{number:04}" for number in range(1000)]
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("CREATE TABLE object (name TEXT, etag TEXT, UNIQUE (name, etag))")
        connection.execute("CREATE TABLE container_info (metadata TEXT)")
        connection.executemany("INSERT INTO object VALUES (?, ?)", [(name, name.upper()) for name in names])
        connection.execute("""INSERT INTO container_info VALUES ('{"Quota": ["10", "1.5"]}')""")

    data, regions = path.read_bytes(), list(of_database(path))

    def found(structure):
        return {each.subject: data[each.start : each.end].decode() for each in regions if each.structure == structure}

    assert found("table object") == {f"{each} name": each for each in names} | {
        f"{each} etag": each.upper() for each in names
    }
    assert len([each for each in regions if each.structure == "index entry"]) == len(names)
    assert [found(f"setting {part}") for part in ("value", "timestamp")] == [{"Quota": "10"}, {"Quota": "1.5"}]


def healthy():
    drive = DriveContents({KEY: {WRITE}}, {"hash": DatabaseContents("a/c", {ROW, QUOTA}, True)}, set(), "digest")
    return {"n1": drive, "n2": deepcopy(drive)}


def classes(after, end, may_go=False):
    aftermath = Aftermath(healthy(), after, end, {}, {"n1"}, lambda path: may_go)
    return {each.broken for each in (*aftermath.deleted(), *aftermath.spread(), *aftermath.unrepaired())}


@pytest.mark.parametrize(
    ("is_quarantined", "may_go", "expected"),
    [(False, False, {Broken.DELETED}), (True, False, set()), (False, True, set())],
)
def test_an_intact_copy_may_go_only_to_quarantine_or_for_a_reason(is_quarantined, may_go, expected):
    end = healthy()
    end["n2"].objects.clear()
    end["n2"].quarantined = {KEY[1]} if is_quarantined else set()

    assert classes(healthy(), end, may_go) == expected


def test_an_intact_row_that_no_replica_has_any_more_is_deleted():
    end = healthy()
    for drive in end.values():
        drive.databases["hash"].facts.remove(ROW)

    assert classes(healthy(), end) == {Broken.DELETED}


@pytest.mark.parametrize(
    ("wrong_at_the_end", "expected"), [((), set()), (("n1",), {Broken.NOT_REPAIRED}), (("n1", "n2"), {Broken.SPREAD})]
)
def test_a_damaged_setting_is_repaired_or_stays_or_spreads(wrong_at_the_end, expected):
    after, end = healthy(), healthy()
    for drive in (after["n1"], *(end[node] for node in wrong_at_the_end)):
        drive.databases["hash"].facts = {ROW, QUOTA._replace(value="90")}

    assert classes(after, end) == expected


def test_a_damaged_copy_that_is_never_restored_is_not_repaired():
    after = healthy()
    after["n1"].objects.clear()

    assert classes(after, after) == {Broken.NOT_REPAIRED}
