"""Exercises a Delta table. Runs in a Python with deltalake, with BUCKET and keys and endpoint in the environment."""

import sys

from arro3.core import Array, DataType, Table
from deltalake import DeltaTable, QueryBuilder, write_deltalake

# Commits rely on If-None-Match alone, with no lock service beside the bucket.
OPTIONS = {"allow_http": "true", "conditional_put": "etag"}
CITIES = ["New York", "a+b", "Zürich 日本"]


def rows(first):
    numbers = Array(list(range(first, first + len(CITIES))), DataType.int64())
    return Table.from_pydict({"city": Array(CITIES, DataType.string()), "number": numbers})


def numbers_in(table, condition="true"):
    found = QueryBuilder().register("t", table).execute(f"select number from t where {condition}").read_all()
    return sorted(found["number"].to_pylist())


def main(bucket):
    uri = f"s3://{bucket}/my tables/größe+1"
    for first in (0, 3):
        write_deltalake(uri, rows(first), mode="append", partition_by=["city"], storage_options=OPTIONS)
    table = DeltaTable(uri, storage_options=OPTIONS)
    assert numbers_in(table) == [0, 1, 2, 3, 4, 5]
    assert numbers_in(table, "city = 'a+b'") == [1, 4]
    assert numbers_in(DeltaTable(uri, version=0, storage_options=OPTIONS)) == [0, 1, 2]

    table.delete("city = 'New York'")
    table.optimize.compact()
    table.create_checkpoint()
    removed = table.vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False)
    assert len(removed) == 6, removed
    assert numbers_in(DeltaTable(uri, storage_options=OPTIONS)) == [1, 2, 4, 5]


if __name__ == "__main__":
    main(*sys.argv[1:])
