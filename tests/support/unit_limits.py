"""Runs a command under the restrictions of a systemd unit, without systemd:

    python -m tests.support.unit_limits UNIT COMMAND [ARGUMENT …]

The module applies the unit's directives as systemd.exec(5) describes them: system call filters, capabilities, umask,
limits, priorities, and a file system that is read-only except for ReadWritePaths=, StateDirectory= (an absolute path
here), $TMPDIR, /dev, /proc and /sys. The read-only file system needs a mount namespace, which only root can create, and
not in every container. It is omitted where that fails.

The user is not changed, because root without capabilities is an ordinary user. An unknown directive is an error, so
that no unit gains a directive that was never tested.
"""

import ctypes
import errno
import os
import resource
import socket
import subprocess
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from objstore.runtime.process import current
from objstore.runtime.process.priority import BEST_EFFORT, Priority, set_priority
from tests.support.packages import programs
from tests.support.seccomp import ALLOW, AT_LEAST, EQUAL, MASKED_EQUAL, NOT_EQUAL, Argument, Filter, error

Settings = dict[str, str]
_ELSEWHERE = frozenset(
    """
    Type NotifyAccess ExecStart ExecReload User Group Restart RestartSec RestartPreventExitStatus WatchdogSec KillMode
    TimeoutStopSec EnvironmentFile SyslogIdentifier CacheDirectory ProtectHome PrivateTmp ProtectControlGroups
    """.split()
)
"""Directives that the test applies itself, or that only protect directories which objstore never accesses."""
_REFUSED = {
    "PrivateDevices": "@raw-io",
    "ProtectClock": "@clock",
    "ProtectHostname": "sethostname setdomainname",
    "ProtectKernelLogs": "syslog",
    "ProtectKernelModules": "@module",
    "ProtectKernelTunables": "_sysctl",
}
"""The system calls that a directive denies, in addition to its effects on the file system."""
_EPERM = error(errno.EPERM)
_FAMILY_COUNT = 64
"""An upper bound for the number of address families."""
_NAMESPACES = (0x00000080, 0x00020000, 0x02000000, 0x04000000, 0x08000000, 0x10000000, 0x20000000, 0x40000000)
_SPECIAL_BITS = (0o4000, 0o2000)
_MODE_AT = {"chmod": 1, "fchmod": 1, "fchmodat": 2, "mkdir": 1, "mkdirat": 2, "mknod": 1, "mknodat": 2, "creat": 1}
_FLAGS_AT = {"open": 1, "openat": 2}
"""In these calls, the mode is the argument after the flags."""
_ORDINARY_SCHEDULERS = (os.SCHED_OTHER, os.SCHED_BATCH, os.SCHED_IDLE)
_CLONE_NEWNS, _MS_BIND, _MS_REC, _MS_PRIVATE = 0x00020000, 0x1000, 0x4000, 0x40000
_AT_FDCWD, _AT_RECURSIVE, _MOUNT_ATTR_RDONLY = -100, 0x8000, 1
_PR_CAPBSET_DROP, _PR_SET_NO_NEW_PRIVS = 24, 38
_libc = ctypes.CDLL(None, use_errno=True)


def service_settings(text: str) -> Settings:
    """Returns the settings of [Service]. The values of a repeated key are joined."""
    section = text.partition("[Service]\n")[2].partition("\n[")[0]
    found: defaultdict[str, list[str]] = defaultdict(list)
    for line in section.splitlines():
        if line and not line.startswith("#"):
            key, _, value = line.partition("=")
            found[key].append(value)
    return {key: " ".join(values) for key, values in found.items()}


def restrict(settings: Settings) -> None:
    """Restricts this process and its descendants. The order matters, because a step may need what the next removes."""
    left = {key: value for key, value in settings.items() if key not in _ELSEWHERE}
    paths = f"{left.pop('ReadWritePaths', '')} {left.pop('StateDirectory', '')}".split()
    if left.pop("ProtectSystem", "") == "strict":
        _make_read_only_but([*(path.removeprefix("-") for path in paths), os.environ["TMPDIR"]])
    if left.pop("CapabilityBoundingSet", None) == "":
        _drop_capabilities()
    os.umask(int(left.pop("UMask", "0022"), 8))
    _limit_files(int(left.pop("LimitNOFILE")))
    if "Nice" in left:
        assert left.pop("IOSchedulingClass") == "best-effort"
        refused = set_priority(Priority(int(left.pop("Nice")), BEST_EFFORT, int(left.pop("IOSchedulingPriority"))))
        assert not refused, refused
    if left.pop("NoNewPrivileges", "") == "yes":
        _call("prctl", _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    # Build all filters before loading any. The allowlist is loaded last, because it does not allow loading filters.
    filters = list(_filters(left))
    assert not left, f"{', '.join(left)}: tests/support/unit_limits.py does not know what that does"
    for each in filters:
        each.load()


def _make_read_only_but(writable: Sequence[str]) -> None:
    """Makes the file system read-only in a new mount namespace. Does nothing if the namespace cannot be created."""
    try:
        _call("unshare", _CLONE_NEWNS)
    except PermissionError:
        return
    _call("mount", None, b"/", None, _MS_REC | _MS_PRIVATE, None)
    there = [os.fsencode(path) for path in writable if os.path.exists(path)]
    for path in there:
        _call("mount", path, path, None, _MS_BIND | _MS_REC, None)
    _set_read_only(b"/", True)
    for path in (*there, b"/dev", b"/proc", b"/sys"):
        _set_read_only(path, False)
    # The current directory is still on the old mount.
    os.chdir("/")


def _set_read_only(path: bytes, is_read_only: bool) -> None:
    """Changes a mount and all mounts below it. Source: mount_setattr(2)."""
    attributes = (ctypes.c_uint64 * 4)(*((_MOUNT_ATTR_RDONLY, 0) if is_read_only else (0, _MOUNT_ATTR_RDONLY)))
    _call("mount_setattr", _AT_FDCWD, path, _AT_RECURSIVE, attributes, ctypes.c_size_t(ctypes.sizeof(attributes)))


def _drop_capabilities() -> None:
    """Empties the bounding set. This takes effect at the next exec, which gives root the capabilities in that set."""
    # A process that may not do this has no capabilities.
    with suppress(PermissionError):
        for number in range(int(Path("/proc/sys/kernel/cap_last_cap").read_text()) + 1):
            _call("prctl", _PR_CAPBSET_DROP, number, 0, 0, 0)


def _limit_files(wanted: int) -> None:
    """Sets the limit of open files, at most to the current hard limit."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(wanted, hard), min(wanted, hard)))


def _call(name: str, *arguments: object) -> None:
    if getattr(_libc, name)(*arguments) != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code), f"{name}{arguments}")


# Filters


def _filters(left: Settings) -> Iterator[Filter]:
    """Yields the filters, and removes their directives from `left`."""
    groups = _call_groups()
    for key, calls in _REFUSED.items():
        if left.pop(key, "") == "yes":
            yield _refusing(_members(groups, calls))
    rules: dict[str, Callable[[], Filter]] = {
        "RestrictSUIDSGID": _no_special_bits,
        "RestrictNamespaces": _no_namespaces,
        "RestrictRealtime": _no_realtime,
        "LockPersonality": lambda: Filter(ALLOW).rule(_EPERM, "personality", Argument(0, NOT_EQUAL, 0)),
    }
    for key, made in rules.items():
        if left.pop(key, "") == "yes":
            yield made()
    if "RestrictAddressFamilies" in left:
        yield _only_families(left.pop("RestrictAddressFamilies").split())
    # A new libseccomp filter is for the native architecture, and kills a process that uses another.
    assert left.pop("SystemCallArchitectures", "native") == "native"
    if "SystemCallFilter" in left:
        refusal = error(getattr(errno, left.pop("SystemCallErrorNumber")))
        allowed = Filter(refusal)
        for call in _members(groups, f"@default {left.pop('SystemCallFilter')}"):
            allowed.rule(ALLOW, call)
        yield allowed


def _call_groups() -> dict[str, list[str]]:
    """Returns the calls and subgroups of each @group, as the installed systemd defines them."""
    found: dict[str, list[str]] = {}
    command = [programs({"systemd-analyze": "systemd"})["systemd-analyze"], "syscall-filter"]
    for line in subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines():
        if line.startswith("@"):
            members = found.setdefault(line, [])
        elif line.startswith("    ") and "#" not in line:
            members.append(line.strip())
    return found


def _members(groups: dict[str, list[str]], names: str) -> set[str]:
    """Expands a list of calls and groups into calls."""
    found = set()
    for name in names.split():
        found |= _members(groups, " ".join(groups[name])) if name.startswith("@") else {name}
    return found


def _refusing(calls: set[str]) -> Filter:
    made = Filter(ALLOW)
    for call in calls:
        made.rule(_EPERM, call)
    return made


def _only_families(names: Sequence[str]) -> Filter:
    allowed = {int(getattr(socket, name)) for name in names}
    made, refusal = Filter(ALLOW), error(errno.EAFNOSUPPORT)
    for family in set(range(_FAMILY_COUNT)) - allowed:
        made.rule(refusal, "socket", Argument(0, EQUAL, family))
    return made.rule(refusal, "socket", Argument(0, AT_LEAST, _FAMILY_COUNT))


def _no_namespaces() -> Filter:
    """Denies namespaces. A filter cannot see the flags of clone3, so it gets ENOSYS and libc falls back to clone."""
    made = Filter(ALLOW).rule(_EPERM, "setns").rule(error(errno.ENOSYS), "clone3")
    for flag in _NAMESPACES:
        for call in ("unshare", "clone"):
            made.rule(_EPERM, call, Argument(0, MASKED_EQUAL, flag, flag))
    return made


def _no_realtime() -> Filter:
    made, above = Filter(ALLOW), max(_ORDINARY_SCHEDULERS) + 1
    for policy in set(range(above)) - set(_ORDINARY_SCHEDULERS):
        made.rule(_EPERM, "sched_setscheduler", Argument(1, EQUAL, policy))
    return made.rule(_EPERM, "sched_setscheduler", Argument(1, AT_LEAST, above))


def _no_special_bits() -> Filter:
    """Denies setting setuid or setgid on any file or directory. A filter cannot see the mode of openat2."""
    made = Filter(ALLOW).rule(error(errno.ENOSYS), "openat2")
    for bit in _SPECIAL_BITS:
        for call, index in _MODE_AT.items():
            made.rule(_EPERM, call, Argument(index, MASKED_EQUAL, bit, bit))
        for call, index in _FLAGS_AT.items():
            creates = Argument(index, MASKED_EQUAL, os.O_CREAT, os.O_CREAT)
            made.rule(_EPERM, call, creates, Argument(index + 1, MASKED_EQUAL, bit, bit))
    return made


def main(argv: Sequence[str]) -> None:
    current.die_with_parent(os.getppid())
    restrict(service_settings(Path(argv[0]).read_text()))
    os.execv(argv[1], argv[1:])


if __name__ == "__main__":
    main(sys.argv[1:])
