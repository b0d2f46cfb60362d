"""Writes a Parquet data set and reads it in pieces. Runs in a Python with pyarrow: ADDRESS ACCESS SECRET."""

import sys

import pyarrow as pa
import pyarrow.dataset as ds
from pyarrow import fs

ROWS = 200_000


def main(address, access, secret):
    store = fs.S3FileSystem(
        access_key=access,
        secret_key=secret,
        endpoint_override=address,
        scheme="http",
        region="us-east-1",
        allow_bucket_creation=True,
        allow_bucket_deletion=True,
    )
    store.create_dir("by-pyarrow")
    table = pa.table({"year": [2000 + row % 4 for row in range(ROWS)], "value": list(range(ROWS))})
    ds.write_dataset(table, "by-pyarrow/data", format="parquet", filesystem=store, partitioning=["year"])
    found = ds.dataset("by-pyarrow/data", filesystem=store, partitioning=["year"])
    assert found.count_rows() == ROWS
    one = found.to_table(columns=["value"], filter=ds.field("year") == 2002)
    # It writes with several threads, in any order.
    assert sorted(one["value"].to_pylist()) == list(range(2, ROWS, 4))
    names = store.get_file_info(fs.FileSelector("by-pyarrow", recursive=True))
    assert len([info for info in names if info.type == fs.FileType.File]) == 4
    store.delete_dir("by-pyarrow")


if __name__ == "__main__":
    main(*sys.argv[1:])
