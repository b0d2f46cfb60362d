"""The contents of a database, for comparisons."""

from contextlib import closing

from objstore.storage.db.connection import connect


def dump(path):
    """Returns the schema and the rows of all tables, as lines of text."""
    with closing(connect(str(path))) as connection:
        schema = connection.execute("SELECT type, name, sql FROM sqlite_master ORDER BY name").fetchall()
        tables = [name for kind, name, _ in schema if kind == "table"]
        rows = [(name, *row) for name in tables for row in connection.execute(f"SELECT * FROM {name}")]
    return [repr(each) for each in schema + rows]
