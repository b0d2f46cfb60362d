"""Both ends of core/wire/replication/replicate_objects.py, core/wire/replication/replicate_database.py and
core/wire/replication/change_tokens.py."""

import pytest

from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import BadRequest
from objstore.core.wire.replication import change_tokens, replicate_database, replicate_objects
from objstore.core.wire.replication.replicate_database import DatabaseState, FilePiece


def test_digests_of_suffixes():
    digests = {"abc": "0" * 32, "012": "f" * 32}
    assert replicate_objects.decode(replicate_objects.encode(digests)) == digests
    assert replicate_objects.path("7", ["abc", "012"]) == "/7/abc-012"
    assert replicate_objects.suffixes_in("abc-x-012-..") == ["abc", "012"]


@pytest.mark.parametrize("value", [None, [], {"abcd": "0" * 32}, {"abc": {"0": "f"}}, {"abc": "x" * 32}, {1: "0" * 32}])
def test_what_is_no_mapping_of_digests_is_refused(value):
    with pytest.raises(ValueError):
        replicate_objects.decode(replicate_objects.encode(value))


AT = "1700000000.00000"


@pytest.mark.parametrize("more", [[], [AT, 3, 1]], ids=["an account", "a container"])
def test_the_state_of_a_replica(more):
    arguments = [5, "0" * 32, "id", AT, AT, "0", "{}", *more]
    operation, sent = replicate_database.decode(replicate_database.encode("sync", *arguments))
    assert (operation, sent) == ("sync", arguments)
    found = replicate_database.state_of(replicate_database.fields_of(sent), {})
    assert found == DatabaseState(5, "0" * 32, "id", AT, AT, "0", {}, *more)


def test_a_piece_of_a_file():
    piece = FilePiece("sender-id", 70)
    headers = {name.lower(): value for name, value in piece.headers()}
    assert FilePiece.of(headers.get) == piece
    assert FilePiece.of({"content-type": "application/json"}.get) is None
    with pytest.raises(BadRequest):
        FilePiece.of({**headers, "x-backend-db-file": "../passwd"}.get)


def test_stamps_that_have_changed():
    remembered = {3: b"a" * 16, 9: b"b" * 16}
    question = change_tokens.ChangeTokenQuery.parse(change_tokens.ChangeTokenQuery.about(remembered).encode())
    assert question.partitions == [3, 9]
    assert question.is_unchanged(list(remembered.values()))
    assert not question.is_unchanged([b"a" * 16, UNSTABLE])
    kind = {"content-type": change_tokens.CONTENT_TYPE}
    assert change_tokens.changed(remembered, kind, b"a" * 16 + b"c" * 16) == {9}
    assert change_tokens.changed(remembered, {}, b"a" * 16 + b"b" * 16) == {3, 9}
