"""A merge join of two sorted streams, which compares a tree with a listing of any length in constant memory. Pure."""

from collections.abc import Callable, Iterable, Iterator


def merge_join[L, R](
    left: Iterable[L], right: Iterable[R], left_name: Callable[[L], str], right_name: Callable[[R], str]
) -> Iterator[tuple[L, R | None]]:
    """Yields every item of `left` with the item of `right` that has the same name, or with None.

    Both must be sorted by name in code point order, which is the order of UTF-8 and of listings. An item that is out of
    order merely finds no match.
    """
    others = iter(right)
    other = next(others, None)
    for item in left:
        name = left_name(item)
        while other is not None and right_name(other) < name:
            other = next(others, None)
        yield item, other if other is not None and right_name(other) == name else None
