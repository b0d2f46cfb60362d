"""A copy of the template is the same database as one that is built from its schema."""

import os
from pathlib import Path

import pytest

from objstore.container.template import ContainerTemplate
from objstore.storage.db.maintenance.check import integrity_problem
from tests.support.database_dump import dump
from tests.support.databases import NOW, make_container, row

SMALL = {"X-Container-Meta-Colour": ["blue", NOW.internal]}
LARGE = {f"X-Container-Sysmeta-{number}": ["secret" * 200, NOW.internal] for number in range(30)}


def statements(broker):
    replica_id = broker.info().id
    return [line.replace(replica_id, "") for line in dump(broker.database.location.new_path)]


@pytest.mark.parametrize("items", [{}, SMALL, LARGE], ids=["plain", "small", "large"])
def test_a_copy_equals_a_built_database_and_accepts_rows(tmp_path, items):
    (tmp_path / "other").mkdir()
    copy, built = make_container(tmp_path, create=False), make_container(tmp_path / "other", create=False)
    assert ContainerTemplate().create(copy, "AUTH_v", "c", NOW, 2, items) == copy.info()
    assert built.create("AUTH_v", "c", NOW, NOW, 2, items)
    path = copy.database.location.new_path
    assert integrity_problem(path) == "" and os.stat(path).st_mode & 0o777 == 0o600
    for broker in (copy, built):
        broker.add(row("o"))
    assert statements(copy) == statements(built)
    assert integrity_problem(path) == ""


@pytest.mark.parametrize("items", [SMALL, LARGE], ids=["small", "large"])
def test_a_copy_has_no_trace_of_an_earlier_container(tmp_path, items):
    shared = ContainerTemplate()
    first, second = (make_container(tmp_path, name, create=False) for name in ("confidential", "c"))
    earlier = shared.create(first, "AUTH_v", "confidential", NOW, 1, items)
    assert shared.create(second, "AUTH_v", "c", NOW, 0, {}).id != earlier.id
    content = Path(second.database.location.new_path).read_bytes()
    assert not any(word in content for word in (b"confidential", b"secret", b"blue"))
    assert list(second.policies()) == [0]


def test_an_existing_database_is_left_alone(tmp_path):
    broker = make_container(tmp_path)
    before = broker.info()
    assert ContainerTemplate().create(broker, "AUTH_v", "c", NOW, 1, SMALL) is None
    assert broker.info() == before
    assert not list(tmp_path.rglob("*.tmp"))
