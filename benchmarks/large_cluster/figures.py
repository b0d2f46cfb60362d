"""The collection of one cluster size's figures."""

import time
from collections.abc import Iterator
from contextlib import contextmanager


class Figures(dict[str, float]):
    """Values by their names, which end with the unit."""

    @contextmanager
    def cpu(self, name: str, count: int = 1) -> Iterator[None]:
        """Records the CPU time that this process spends in the block, for each of `count` repetitions."""
        began_s = time.process_time()
        yield
        self[f"{name}, CPU ms"] = (time.process_time() - began_s) * 1e3 / count
