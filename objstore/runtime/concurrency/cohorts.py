"""Runs concurrent requests stage by stage, so that the code of each stage stays in the processor's caches.

The green threads that call join() in one iteration of the event loop form a cohort. Each member runs until it calls
next_stage(), and then the next one does. A member leaves when it waits for anything else. The event loop does not run
between stages, so a request is delayed only by the others in its cohort. See doc/decisions/0047-cohorts.md.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from objstore.runtime import green
from objstore.runtime.green import current

MEMBERS_MAX = 32
"""Further green threads form another cohort, so that the first response does not wait for all of a burst."""


def join() -> None:
    """Waits for the other green threads that are ready now. With a hub that is not objstore's, it does nothing."""
    hub = green.own_hub()
    if hub is None:
        return
    members, thread = hub.forming, current()
    if not members or len(members) == MEMBERS_MAX:
        members = hub.forming = deque()
        hub.soon.append(partial(_run, hub, members))
    thread.cohort = members
    members.append(thread)
    try:
        green.park()
    except BaseException:
        members.remove(thread)
        raise


def rejoin() -> None:
    """Works like join() after a wait, unless the caller was alone in its last cohort."""
    if getattr(current(), "cohort", None) is not None:
        join()


def next_stage() -> None:
    """Lets the other members of the caller's cohort catch up, if it has any."""
    thread = current()
    if members := getattr(thread, "cohort", None):
        members.append(thread)
        try:
            members.popleft().switch()
        except BaseException:
            members.remove(thread)
            raise


def after_others(function: Callable[[], object]) -> None:
    """Calls a non-blocking function when the caller's cohort has ended, or at once if no other member is left."""
    if getattr(current(), "cohort", None):
        green.call_soon(function)
    else:
        function()


def _run(hub: green.Hub, members: deque[Any]) -> None:
    if hub.forming is members:
        hub.forming = None
    if len(members) == 1:
        members[0].cohort = None
    try:
        while members:
            members.popleft().switch()
    finally:
        if members:  # An exception has ended a member, and is on its way to the hub's log.
            hub.soon.append(partial(_run, hub, members))
