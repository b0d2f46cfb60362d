"""Watchdog notifications, which show the service manager that a process's event loop is still running."""

from objstore.runtime import green
from objstore.runtime.process import current


def spawn_watchdog() -> green.Task | None:
    """Starts a task that notifies systemd at the requested interval. Returns None if the watchdog is not enabled."""
    interval_s = current.watchdog_interval_s()
    if interval_s is None:
        return None

    def pet() -> None:
        while True:
            current.notify_systemd("WATCHDOG=1")
            green.sleep(interval_s)

    return green.spawn(pet)
