"""Gives a Python the function os.pidfd_open. Most builds have it, but that of conda-forge does not."""

import os
import subprocess

from objstore.runtime.host import kernel


def install() -> None:
    """Afterwards Popen.wait() polls a pidfd for its timeout, as it does on the other builds."""
    if not hasattr(os, "pidfd_open"):
        os.pidfd_open = lambda pid, flags=0: kernel.pidfd_open(pid)
        subprocess._CAN_USE_PIDFD_OPEN = subprocess._can_use_pidfd_open()
