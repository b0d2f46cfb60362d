"""The stages of a conversion, and their lines in swift.conf."""

import codecs
from itertools import pairwise

import pytest

from objstore.cluster.local.engine_settings import (
    LEAVING_PACKED,
    EngineStage,
    may_follow,
    stages_to,
    with_stages,
    write_stages,
)
from objstore.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

HASH = "[swift-hash]\nswift_hash_path_suffix = s\xe9cret\n"
TWO = (
    f"{HASH}\n[storage-policy:0]\nname = gold\ndefault = yes\n\n# Cheaper.\n[storage-policy:10]\nname = tin\n"
    "aliases = a,\n  b\n\n[objstore]\nconsistency = strong\n"
)
STAGES = sorted({*stages_to("packed"), *stages_to("files"), LEAVING_PACKED}, key=repr)


def stages_in(tmp_path, text):
    (tmp_path / "swift.conf").write_text(text, encoding="latin-1")
    return {policy.name: EngineStage.of(policy) for policy in load_cluster(tmp_path).policies}


@pytest.mark.parametrize("stage", STAGES, ids=repr)
@pytest.mark.parametrize(("index", "name", "other"), [(0, "gold", "tin"), (10, "tin", "gold")])
def test_only_the_named_policy_changes_and_files_restores_the_text(tmp_path, stage, index, name, other):
    text = with_stages(TWO, {index: stage})
    assert stages_in(tmp_path, text) == {name: stage, other: EngineStage("files")}
    assert with_stages(text, {index: EngineStage("files")}) == TWO


@pytest.mark.parametrize(
    "text",
    [
        HASH,
        HASH.rstrip(),
        f"{HASH}# [storage-policy:0]\n",
        f"{HASH}[storage-policy:0]\nname = Policy-0\ndiskfile_module: egg:swift#replication.fs",
        f"{HASH}[storage-policy:0]\r\nname = Policy-0\r\n\r\n",
    ],
    ids=["no section", "no line end", "comment", "Swift's module", "CRLF"],
)
def test_the_files_of_adopted_clusters_keep_their_policy(tmp_path, text):
    packed = EngineStage("packed")
    assert stages_in(tmp_path, with_stages(text, {0: packed})) == {"Policy-0": packed}


@pytest.mark.parametrize("target", ["packed", "files"])
@pytest.mark.parametrize("start", STAGES, ids=repr)
def test_each_engine_can_be_reached_from_any_stage(start, target):
    assert all(may_follow(*pair) for pair in pairwise([start, *stages_to(target)]))


def test_the_file_engine_and_the_packed_engine_never_follow_each_other():
    pairs = {(one.engine, other.engine) for one in STAGES for other in STAGES if may_follow(one, other)}
    assert not pairs & {("files", "packed"), ("packed", "files")}


def test_native_buckets_keep_the_packed_engine_until_they_are_converted_and_on_the_way_back():
    assert {each.engine for each in STAGES if may_follow(each, LEAVING_PACKED)} == {"packed"}
    assert may_follow(LEAVING_PACKED, EngineStage("packed", "packed"))
    assert not may_follow(LEAVING_PACKED, EngineStage("packed")) and not LEAVING_PACKED.moves_objects


@pytest.mark.parametrize("stage", STAGES, ids=repr)
def test_buckets_become_native_only_with_the_packed_engine_and_no_conversion(tmp_path, stage):
    stages_in(tmp_path, with_stages(TWO, {0: stage}))
    assert load_cluster(tmp_path).policies.default.accepts_entries == (stage == EngineStage("packed"))


@pytest.mark.parametrize("stage", [EngineStage("memory"), EngineStage("unpacking"), EngineStage("files", "packed")])
def test_a_stage_of_no_conversion_is_refused(stage):
    assert not any(may_follow(current, stage) for current in STAGES)


def test_a_file_from_a_windows_editor_keeps_its_form(tmp_path):
    path = tmp_path / "swift.conf"
    before = codecs.BOM_UTF8 + f"[storage-policy:0]\nname = gold\n\n{HASH}".replace("\n", "\r\n").encode("latin-1")
    path.write_bytes(before)
    write_stages(tmp_path, {0: EngineStage("packed")}, Fs())
    assert [(each.name, each.engine) for each in load_cluster(tmp_path).policies] == [("gold", "packed")]
    write_stages(tmp_path, {0: EngineStage("files")}, Fs())
    assert path.read_bytes() == before
