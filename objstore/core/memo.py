"""A cache for functions that run for every header of every request."""

from collections.abc import Callable

NAMES_MAX = 1024


class _Results[T](dict[str, T]):
    def __init__(self, function: Callable[[str], T]) -> None:
        self._function = function

    def __missing__(self, name: str) -> T:
        if len(self) >= NAMES_MAX:
            self.clear()
        result = self[name] = self._function(name)
        return result


def by_name[T](function: Callable[[str], T]) -> Callable[[str], T]:
    """Caches a pure function of one positional argument. The cache is emptied when it is full.

    A hit is one lookup in a dictionary, whereas lru_cache also allocates the arguments and reorders a linked list.
    """
    return _Results(function).__getitem__
