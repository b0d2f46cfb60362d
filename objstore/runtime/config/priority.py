"""The settings for CPU and I/O priority: nice_priority, ionice_class and ionice_priority. The names and values are
Swift's.

In [DEFAULT] of a server's file they apply to the server and its daemons. A daemon's section can override them.
"""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, SettingType, setting

IO_CLASSES = {"IOPRIO_CLASS_RT": 1, "IOPRIO_CLASS_BE": 2, "IOPRIO_CLASS_IDLE": 3}
"""The kernel's numbers for the I/O classes, from ioprio_set(2)."""


def _maybe(least: int, most: int) -> SettingType:
    def parse(text: str) -> int | None:
        if not text:
            return None
        value = int(text)
        if not least <= value <= most:
            raise ValueError(f"{value} is out of range")
        return value

    return SettingType(parse, f"a whole number from {least} to {most}, or nothing")


def _io_class(text: str) -> int | None:
    if not text:
        return None
    if text.upper() not in IO_CLASSES:
        raise ValueError("")
    return IO_CLASSES[text.upper()]


@dataclass(frozen=True)
class PrioritySettings(Settings):
    """The niceness and I/O priority of a process. None keeps the value with which the process was started."""

    nice_priority: int | None = setting(
        "",
        _maybe(-20, 19),
        "The niceness. Values below 0 need root. If empty, a server keeps its inherited value and a daemon uses at "
        "least 5. Daemons that share a process (under objstore up) use the lowest of their values.",
        advanced=True,
    )
    ionice_class: int | None = setting(
        "",
        SettingType(_io_class, "one of " + ", ".join(IO_CLASSES) + ", or nothing"),
        "IOPRIO_CLASS_RT, IOPRIO_CLASS_BE or IOPRIO_CLASS_IDLE, for I/O schedulers that support classes. If empty, a "
        "server keeps its inherited class and a daemon uses IOPRIO_CLASS_BE.",
        advanced=True,
    )
    ionice_priority: int | None = setting(
        "",
        _maybe(0, 7),
        "The priority within ionice_class, where 0 is the highest. It does not apply to IOPRIO_CLASS_IDLE. Daemons "
        "default to 6.",
        advanced=True,
    )
