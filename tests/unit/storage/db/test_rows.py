"""Merging rows in a batch gives the same tables as merging them one at a time."""

from objstore.storage.db.replication.outbound import local_state
from objstore.storage.db.rows import MANY, merge_object_rows
from tests.support.databases import make_container, row


def triggers(connection):
    return dict(connection.execute("SELECT name, sql FROM sqlite_master WHERE type = 'trigger'"))


def merged(tmp_path, name, batches):
    """What a container says of itself after each batch was merged; its triggers before and after."""
    database = make_container(tmp_path, name).database
    before = database.read(triggers)
    for batch in batches:
        database.write(lambda connection, batch=batch: merge_object_rows(connection, batch))
    state = database.read(lambda connection: local_state(connection, "containers"))
    usage = database.read(lambda connection: connection.execute("SELECT * FROM policy_stat ORDER BY 1").fetchall())
    return (state.hash, state.max_row, state.count, usage), before, database.read(triggers)


def test_many_rows_are_counted_as_single_ones_are(tmp_path):
    rows = [row(f"o{number}", size=number, policy=number % 3, deleted=number % 7 == 0) for number in range(MANY)]
    newer = [one._replace(created_at="1700000099.00000", size=5) for one in rows[:-1]]
    more = [*newer, row("one more"), row("one in another policy", policy=9)]
    alone, _, _ = merged(tmp_path, "alone", [[one] for one in [*rows, *more]])
    together, before, after = merged(tmp_path, "together", [rows, more])
    assert together == alone
    assert after == before


def test_merges_of_any_size_share_a_few_statements_and_find_every_stored_row(tmp_path):
    sizes = set()

    def trace(cursor, text, values):
        if "name IN" in text:
            sizes.add(text.count(","))
        return True

    def merge(connection):
        connection.exec_trace = trace
        for count in (*range(1, 20), 127, 128, 129, 300, 301):
            merge_object_rows(connection, [row(f"o{number}") for number in range(count)])
        return connection.execute("SELECT count(*), max(ROWID) FROM object").fetchone()

    assert make_container(tmp_path, "c").database.write(merge) == (301, 301)
    assert len(sizes) == 3
