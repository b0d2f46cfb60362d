"""The two measures by which a thread can tell that it has waited for a drive."""

import resource
from time import monotonic, process_time


def blocks_read() -> int:
    """Returns the number of blocks that the calling thread has read from drives."""
    return resource.getrusage(resource.RUSAGE_THREAD).ru_inblock


def idle_s() -> float:
    """Returns a clock that stands still while the process runs, so that waits for the GIL are not blamed on a drive."""
    return monotonic() - process_time()
