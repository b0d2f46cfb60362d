"""The output of objstore-object-info for intact, corrupt and misplaced files."""

import io
import json
import os
import shutil
from pathlib import Path

import pytest

from objstore.cli.tools.object_info import main
from tests.support.objects import (
    MD5_OF_HELLO,
    directory_of,
    make_address,
    make_disk_engine,
    make_packed_engine,
    names_of,
    put,
    ts,
)

RINGS = Path(__file__).parents[3] / "vectors" / "rings"
ADDRESS = make_address("o o")
PACKED = make_address("o o", partition="0")
SWIFT_CONF = "[swift-hash]\nswift_hash_path_prefix = vector-prefix\nswift_hash_path_suffix = vector-suffix\n"


@pytest.fixture
def data(tmp_path):
    put(
        make_disk_engine(tmp_path),
        ADDRESS,
        x_object_meta_colour="bl\xc3\xbc",
        x_object_sysmeta_a="1",
        content_encoding="x",
    )
    (name,) = names_of(tmp_path, ADDRESS)
    return directory_of(tmp_path, ADDRESS) / name


@pytest.fixture
def swift_dir(tmp_path):
    (tmp_path / "swift").mkdir()
    shutil.copy(RINGS / "four-devices.ring.gz", tmp_path / "swift" / "object.ring.gz")
    (tmp_path / "swift" / "swift.conf").write_text(SWIFT_CONF)
    return tmp_path / "swift"


def run(*words):
    out, err = io.StringIO(), io.StringIO()
    code = main([str(word) for word in words], stdout=out, stderr=err, environ={})
    return code, out.getvalue(), err.getvalue()


def test_a_whole_file(data):
    code, output, _ = run(data, "--json")
    found = json.loads(output)
    assert (code, found["name"], found["etag"], found["body_md5"]) == (0, "/AUTH_v/c/o o", MD5_OF_HELLO, MD5_OF_HELLO)
    assert found["metadata"]["user"] == {"colour": "bl\N{LATIN SMALL LETTER U WITH DIAERESIS}"}
    assert found["metadata"]["system"]["a"] == "1"
    assert found["metadata"]["other"] == {"content-encoding": "x"}
    assert found["problems"] == []


def test_for_a_person(data):
    code, output, _ = run(data)
    assert code == 0
    assert "  Object       o o\n" in output and "  colour: bl\N{LATIN SMALL LETTER U WITH DIAERESIS}\n" in output
    assert "2023-11-14T22:13:20" in output, "times can be read"


def test_a_tombstone_and_a_post(tmp_path, data):
    engine = make_disk_engine(tmp_path)
    engine.post(ADDRESS, ts(1_799_999_990.0), {"x-object-meta-colour": "red"}, None)
    (meta,) = (name for name in names_of(tmp_path, ADDRESS) if name.endswith(".meta"))
    assert json.loads(run(data.parent / meta, "--json")[1])["metadata"]["user"] == {"colour": "red"}
    engine.delete(ADDRESS, ts(1_799_999_991.0))
    (tombstone,) = names_of(tmp_path, ADDRESS)
    code, output, _ = run(data.parent / tombstone, "--json")
    assert (code, json.loads(output)["name"], json.loads(output)["body_md5"]) == (0, "/AUTH_v/c/o o", None)


@pytest.mark.parametrize(
    "body, options, code, complaints",
    [
        (b"hellO", [], 1, ["the MD5 of the body is"]),
        (b"hellO", ["-n"], 0, []),
        (b"hell", [], 1, ["the file has 4 bytes, but its Content-Length is 5", "the MD5 of the body is"]),
        (b"", ["-n"], 1, ["the file has 0 bytes"]),
    ],
    ids=["flipped", "flipped, not read", "cut", "empty"],
)
def test_a_damaged_body(data, body, options, code, complaints):
    with open(data, "r+b") as file:
        file.truncate(0)
        file.write(body)
    found, _, error = run(data, *options)
    assert (found, len(error.splitlines())) == (code, len(complaints)), error
    assert all(complaint in error for complaint in complaints)


def test_a_file_in_the_wrong_partition_and_directory(data, swift_dir):
    code, output, error = run(data, "-d", swift_dir, "--json")
    found = json.loads(output)
    assert (found["hash"], found["policy_index"]) == (ADDRESS.hash_hex, 0)
    assert len(found["primaries"]) == 3
    wrong = found["partition"] != 5
    assert (code, f"the file belongs in partition {found['partition']}" in error) == (int(wrong), wrong)
    moved = data.parents[2] / "abc" / ("0" * 32)
    shutil.copytree(data.parent, moved)
    assert f"its name hashes to {ADDRESS.hash_hex}" in run(moved / data.name, "-d", swift_dir)[2]


def test_what_cannot_be_read_it_names(tmp_path, data):
    assert run(tmp_path / "none.data")[0] == 78
    os.removexattr(data, "user.swift.metadata")
    code, _, error = run(data)
    assert (code, "no metadata attribute" in error) == (78, True)


@pytest.fixture
def packed(tmp_path):
    """The engine and the hash directory, which does not exist, of a packed object with a POST."""
    engine = make_packed_engine(tmp_path)
    put(engine, PACKED, x_object_meta_colour="blue")
    engine.post(PACKED, ts(1_700_000_001), {"x-object-meta-colour": "red"}, None)
    assert not directory_of(tmp_path, PACKED).exists()
    return engine, directory_of(tmp_path, PACKED)


def test_a_hash_directory_names_all_records_of_a_packed_object(packed, tmp_path):
    code, output, _ = run(packed[1], "--json", "--save-body", tmp_path / "body")
    data, posted = json.loads(output)
    assert (code, data["name"], data["body_md5"]) == (0, "/AUTH_v/c/o o", MD5_OF_HELLO)
    assert [each["metadata"]["user"]["colour"] for each in (data, posted)] == ["blue", "red"]
    assert b"hello" in Path(data["volume"]).read_bytes()[data["offset"] : posted["offset"]]
    assert (tmp_path / "body").read_bytes() == b"hello"
    assert json.loads(run(posted["path"], "--json")[1]) == posted
    assert "\nPacked in      " in run(packed[1])[1]


def test_a_hash_directory_names_files_too(data):
    assert json.loads(run(data.parent, "--json")[1]) == [json.loads(run(data, "--json")[1])]


def test_a_body_is_saved_only_to_a_new_file(packed, tmp_path):
    engine, directory = packed
    (tmp_path / "precious").write_text("kept")
    assert run(directory, "--save-body", tmp_path / "precious")[0] == 1
    assert (tmp_path / "precious").read_text() == "kept"
    engine.delete(PACKED, ts(1_700_000_002))
    code, output, error = run(directory, "--save-body", tmp_path / "new")
    assert (code, output.split("\n")[0], "has no body" in error) == (1, "1700000002.00000.ts", True)


def test_a_damaged_record_is_reported_and_can_be_read_in_the_quarantine(packed, tmp_path):
    engine, directory = packed
    volume = Path(json.loads(run(directory, "--json")[1])[0]["volume"])
    volume.write_bytes(volume.read_bytes().replace(b"hello", b"jello"))
    code, _, error = run(directory)
    assert code == 78 and "does not match its CRC32C" in error
    place = Path(engine.quarantine(PACKED))
    assert run(directory)[0] == 78
    code, output, error = run(place, "--json", "--save-body", tmp_path / "body")
    assert (code, [each["name"] for each in json.loads(output)]) == (1, ["/AUTH_v/c/o o"] * 2)
    assert "but the ETag is" in error and (tmp_path / "body").read_bytes() == b"jello"


@pytest.mark.parametrize("content", [b"", b"x" * 500])
def test_a_file_that_is_no_record_is_refused(tmp_path, content):
    (tmp_path / "1700000000.00000.data.record").write_bytes(content)
    assert run(tmp_path / "1700000000.00000.data.record")[0] == 78
