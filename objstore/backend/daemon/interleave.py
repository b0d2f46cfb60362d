"""Round-robin ordering of a pass's jobs, so that every drive has work from the start."""

from collections.abc import Iterable, Iterator


def interleaved[T](sources: Iterable[Iterable[T]]) -> Iterator[T]:
    """Lazily yields one item from each source in turn, until all sources are exhausted."""
    iterators = [iter(source) for source in sources]
    while iterators:
        for source in list(iterators):
            try:
                yield next(source)
            except StopIteration:
                iterators.remove(source)
