"""Installing a replica's complete file as the database during concurrent writes."""

import os
import time
from contextlib import closing

from objstore.runtime.disk.fs import Fs
from objstore.storage.db.connection import connect
from objstore.storage.db.file_copy import snapshot
from objstore.storage.db.replication.inbound import install_merged
from objstore.storage.db.rows import merge_object_rows
from tests.support.databases import NOW, container_databases, make_container, row


def test_rows_that_come_while_a_file_is_prepared_are_in_it(tmp_path):
    class Interrupting(Fs):
        """Another process commits a row when the first part of the work is done."""

        is_due = False

        def sync(self, fd):
            super().sync(fd)
            if self.is_due:
                self.is_due = False
                with closing(connect(here.database.location.new_path)) as connection:
                    merge_object_rows(connection, [row("late")])

    fs = Interrupting(time.sleep)
    for side in ("theirs", "here"):
        (tmp_path / side).mkdir()
    theirs = make_container(tmp_path / "theirs")
    theirs.add_many([row("theirs"), row("both", 5)])
    theirs.database.flush()
    here = make_container(tmp_path / "here", databases=container_databases(fs))
    here.add_many([row("both", 3), row("ours")])
    arrived = f"{here.database.location.device_path}/arrived"
    snapshot(theirs.database.location.new_path, arrived)
    fs.is_due = True
    assert install_merged(here.database, arrived, NOW.internal)
    assert not fs.is_due and not os.path.exists(arrived)
    found = here.database.read(lambda connection: connection.execute("SELECT name FROM object").fetchall())
    assert sorted(name for (name,) in found) == ["both", "late", "ours", "theirs"]
    assert here.info().object_count == 4
