"""Removes the files of deleted objects shortly after their batch (storage/packed/superseded.py)."""

from objstore.core.errors import DomainError
from objstore.object.context import ObjectContext
from objstore.runtime import green

DELAY_S = 0.5
"""The rows and the further batches of the same request should not have to compete with the removal."""


class FileFreeing:
    """Runs at most one task for each drive and policy."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._has_news: dict[tuple[str, int], bool] = {}

    def note_deletion(self, device: str, policy_index: int) -> None:
        if (device, policy_index) not in self._has_news:
            green.spawn(self._free, device, policy_index)
        self._has_news[device, policy_index] = True

    def _free(self, device: str, policy_index: int) -> None:
        context, place = self._context, (device, policy_index)
        try:
            while self._has_news[place]:
                green.sleep(DELAY_S)
                self._has_news[place] = False
                while context.threads.run(device, context.engines[policy_index].remove_postponed, *place):
                    pass
        except (DomainError, OSError) as error:
            context.logger.warning("device=%s: %s; the replicator will free deleted objects", device, error)
        finally:
            del self._has_news[place]
