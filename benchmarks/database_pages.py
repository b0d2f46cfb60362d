"""Measures the CPU time of a container's database, without a server: python -m benchmarks.database_pages."""

import json
import logging
import tempfile
import time
from collections.abc import Callable

from objstore.container.template import ContainerTemplate
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.database import Databases
from objstore.storage.db.rows import merge_object_rows

NOW = Timestamp.parse("1700000000.00000")
BATCHES, BATCH_ROWS = 100, 500


def name_of(number: int) -> str:
    return f"logs/{number * 2654435761 % (1 << 32):010d}.log"


def microseconds(step: Callable[[int], object], count: int) -> float:
    started_s = time.process_time()
    for number in range(count):
        step(number)
    return round((time.process_time() - started_s) / count * 1e6, 1)


def measure(drive: str) -> dict[str, float]:
    databases, template = Databases(KIND, logging.getLogger(), Fs(time.sleep)), ContainerTemplate()
    broker = ContainerBroker(databases.at(drive, "0", f"{0:032x}"))

    def create(number: int) -> None:
        template.create(ContainerBroker(databases.at(drive, "0", f"{number:032x}")), "a", f"c{number}", NOW, 0, {})

    def merge(first: int, count: int) -> None:
        rows = [ObjectRow(name_of(first + n), NOW.internal, 1, "text/plain", "e" * 32, 0, 0) for n in range(count)]
        broker.database.write(lambda connection: merge_object_rows(connection, rows))

    def listing(limit: int) -> Callable[[int], object]:
        return lambda number: broker.listing(Selection(limit=limit, marker=f"logs/{number * 7919 % 4000:04d}"), 0)

    found = {
        "create": microseconds(create, 100),
        "merge 500 rows": microseconds(lambda number: merge(number * BATCH_ROWS, BATCH_ROWS), BATCHES),
        "merge 1 row": microseconds(lambda number: merge(BATCHES * BATCH_ROWS + number, 1), 200),
        "list 1000": microseconds(listing(1000), 100),
        "list 10": microseconds(listing(10), 1000),
        "head": microseconds(lambda number: broker.state(), 2000),
    }
    databases.close()
    return found


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        print(json.dumps(measure(directory)))
