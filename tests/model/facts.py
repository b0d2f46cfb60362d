"""Compares the facts that the model expects with those of a response."""

from tests.model.spec.values import NULL, Id


class Ids:
    """The id that each site has shown for each label of the model."""

    def __init__(self) -> None:
        self._ids: dict[tuple[int, Id], str] = {}

    def copy(self) -> Ids:
        copy = Ids()
        copy._ids = dict(self._ids)
        return copy

    def get(self, site: int, label: Id) -> str | None:
        return self._ids.get((site, label))

    def accepts(self, site: int, label: Id, shown: object) -> bool:
        """A label gets the first id that is shown for it. Both sites must show the same one."""
        if not isinstance(shown, str) or shown == NULL:
            return False
        is_same = label.is_local or self._ids.get((1 - site, label), shown) == shown
        return self._ids.setdefault((site, label), shown) == shown and is_same


def difference(expected: object, actual: object, ids: Ids, site: int, name: str = "") -> tuple[str, str] | None:
    """Returns the name of the first fact that differs and a description, or None. `actual` may have more facts."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        if "status" in actual and "status" not in expected:
            return f"status {actual['status']}", "expected a success"
        pairs = [(key, value, actual.get(key)) for key, value in expected.items()]
    elif isinstance(expected, list) and isinstance(actual, list):
        if len(expected) != len(actual):
            return f"number of {name}", f"expected {len(expected)} {name}, got {len(actual)}"
        pairs = [(name, *each) for each in zip(expected, actual, strict=True)]
    elif isinstance(expected, set):
        known = sorted([key, ids.get(site, label)] for key, label in expected)
        is_sorted = [each[0].encode() for each in actual] == sorted(each[0].encode() for each in actual)
        return None if is_sorted and sorted(actual) == known else (name, f"expected {known}")
    elif ids.accepts(site, expected, actual) if isinstance(expected, Id) else expected == actual:
        return None
    else:
        known = f" ({ids.get(site, expected)})" if isinstance(expected, Id) else ""
        return name, f"expected the {name} {expected!r:.80}{known}, got {actual!r:.80}"
    return next(filter(None, (difference(want, got, ids, site, key) for key, want, got in pairs)), None)
