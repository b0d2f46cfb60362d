"""Hash secrets are checked against the names in the data."""

import pytest

from objstore.storage.db.maintenance.check import names_in, received_file_problem
from tests.support.damage import damage, emptied
from tests.support.databases import SECRETS, VECTORS, make_container, row, without_checksums


def test_database_of_the_reference(tmp_path):
    path = tmp_path / f"{SECRETS.hash_path('AUTH_v')}.db"
    path.write_bytes((VECTORS / path.name).read_bytes())
    assert names_in(path) == ("AUTH_v",)


def test_a_file_that_is_no_database_has_no_names(tmp_path):
    path = tmp_path / "x.db"
    path.write_bytes(b"junk" * 1000)
    with pytest.raises(ValueError):
        names_in(path)


def test_file_of_a_peer_whose_index_is_damaged_is_refused(tmp_path):
    with without_checksums():
        broker = make_container(tmp_path)
    broker.add_many([row("a"), row("b")])
    broker.database.flush()
    location = broker.database.location
    assert not received_file_problem(location.new_path, SECRETS, location.hash)
    damage(location.new_path, "ix_object_deleted_name", emptied)
    assert "index" in received_file_problem(location.new_path, SECRETS, location.hash)
