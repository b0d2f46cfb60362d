"""A weak set of the objects of a class, for code that visits all of them while other native threads create more."""

import weakref


class Instances[T]:
    """Unlike a WeakSet, this may be listed while another thread adds to it."""

    def __init__(self) -> None:
        self._references: set[weakref.ref[T]] = set()

    def add(self, instance: T) -> None:
        """Registers an object. A constructor must call this last, because other threads see the object at once."""
        self._references.add(weakref.ref(instance, self._references.discard))

    def live(self) -> list[T]:
        # Copying a set is atomic.
        return [instance for reference in self._references.copy() if (instance := reference()) is not None]
