"""Pages over folders of any length, which the walk steps through or seeks past, are those of a plain loop."""

import random
import sqlite3
from contextlib import closing

import pytest

from objstore.core.listing import Selection
from objstore.db.walk import walk


def names_of(chance):
    """Runs of long and of short folders, with objects between them and some that are called like a folder."""
    names = []
    for run in range(6):
        length = chance.choice((1, 2, 12))
        for number in range(chance.choice((3, 20))):
            folder = f"{run}-{number:02}"
            names += [f"{folder}/{each:02}" for each in range(length)]
            names += chance.sample([folder, f"{folder}/", f"{folder}0"], chance.choice((0, 0, 1, 3)))
    return names


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("reverse", [False, True])
def test_no_name_is_lost_or_shown_twice(seed, reverse):
    names = sorted(names_of(random.Random(seed)), reverse=reverse)
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.execute("CREATE TABLE object (name TEXT PRIMARY KEY, deleted INTEGER DEFAULT 0)")
        connection.executemany("INSERT INTO object (name) VALUES (?)", zip(names))

        def page(**how):
            found = walk(connection, "SELECT name FROM object", "", (), Selection(limit=1000, reverse=reverse, **how))
            return [item if isinstance(item, str) else item[0] for item in found]

        assert page(delimiter="/") == list(dict.fromkeys("".join(name.partition("/")[:2]) for name in names))
        assert page(path="") == [name for name in names if "/" not in name[:-1]]
