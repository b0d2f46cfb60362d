"""The question with which an active site starts, because the other may have taken over while it was down.

Every process that changes objects asks for itself. The follower (admin/site/follower.py) changes the stored role, but
may need a minute to start.
"""

import time

from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.config.site import ACTIVE, SitePairing
from objstore.runtime.config.site_roles import SiteRole, is_superseded
lazy from objstore.client.site_messages import NoSiteReply, send

WAIT_S = 5.0
"""The longest time that the first change waits for the other site."""
RETRY_S = 1.0


class SiteRoleCheck:
    """The state of one process. Its callers are green threads."""

    def __init__(self) -> None:
        self._threads = green.ThreadPool(1)
        self._first: green.Task | None = None
        self._latest: green.Task | None = None
        self._has_reply = False
        self._superseded: tuple[str, int] | None = None

    def refuses_writes(self, pairing: SitePairing) -> bool:
        """Only the first calls wait for the other site. Without a reply, later ones ask again in the background."""
        if pairing.role != ACTIVE:
            return pairing.refuses_writes
        if not self._has_reply:
            if self._latest is None or self._latest.is_done:
                self._latest = green.spawn(self._ask, pairing, 0.0 if self._first is None else RETRY_S)
            self._first = self._first or self._latest
            self._first.join()
        return (pairing.id, pairing.epoch) == self._superseded

    def _ask(self, pairing: SitePairing, delay_s: float) -> None:
        green.sleep(delay_s)
        give_up_s = time.monotonic() + WAIT_S
        while (left_s := give_up_s - time.monotonic()) > 0:
            try:
                reply = self._threads.run(send, pairing, {"do": "role"}, left_s)
            except NoSiteReply as error:
                if error.status != HTTPStatus.SERVICE_UNAVAILABLE:
                    return
                green.sleep(min(RETRY_S, left_s))  # The other site is starting too.
                continue
            if "role" in reply:
                self._has_reply = True
                if is_superseded(pairing, SiteRole(*reply["role"])):
                    self._superseded = pairing.id, pairing.epoch
            return
