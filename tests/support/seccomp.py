"""System call filters for this process and its descendants, built with libseccomp as systemd builds its own.

    Filter(ALLOW).rule(error(errno.EPERM), "setns").load()

Every loaded filter is evaluated, and any of them can deny a call. A filter cannot be removed.

Source: seccomp_rule_add(3), seccomp_load(3).
"""

import ctypes
import os
from dataclasses import dataclass

from tests.support.packages import apt_install

ALLOW = 0x7FFF0000
_ERRNO = 0x00050000
_LIBRARY = "libseccomp.so.2"
NOT_EQUAL, EQUAL, AT_LEAST, MASKED_EQUAL = 1, 4, 5, 7


@dataclass(frozen=True, slots=True)
class Argument:
    """A condition on a call's argument, counted from 0. With MASKED_EQUAL, `mask` selects the bits to compare."""

    index: int
    comparison: int
    value: int
    mask: int = 0


class _Comparison(ctypes.Structure):
    _fields_ = [("arg", ctypes.c_uint), ("op", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]

    def __init__(self, wanted: Argument) -> None:
        first, second = (wanted.mask, wanted.value) if wanted.comparison == MASKED_EQUAL else (wanted.value, 0)
        super().__init__(wanted.index, wanted.comparison, first, second)


def error(code: int) -> int:
    """The action that fails a call with this errno."""
    return _ERRNO | code


class Filter:
    """A filter. default: The action for calls that match no rule."""

    def __init__(self, default: int) -> None:
        self._library = library()
        self._context = ctypes.c_void_p(self._library.seccomp_init(ctypes.c_uint32(default)))
        assert self._context, "seccomp_init"

    def rule(self, action: int, call: str, *conditions: Argument) -> Filter:
        """Adds a rule whose conditions must all hold. Calls that this architecture lacks are skipped."""
        number = self._library.seccomp_syscall_resolve_name(call.encode())
        if number >= 0:
            wanted = (_Comparison * len(conditions))(*map(_Comparison, conditions))
            _check(
                self._library.seccomp_rule_add_array(
                    self._context, ctypes.c_uint32(action), number, len(conditions), wanted
                ),
                call,
            )
        return self

    def load(self) -> None:
        _check(self._library.seccomp_load(self._context), "seccomp_load")
        self._library.seccomp_release(self._context)


def library() -> ctypes.CDLL:
    """Returns libseccomp, and installs it if it is missing. Raises ToolsMissing."""
    try:
        found = ctypes.CDLL(_LIBRARY)
    except OSError:
        apt_install(["libseccomp2"])
        found = ctypes.CDLL(_LIBRARY)
    found.seccomp_init.restype = ctypes.c_void_p
    return found


def _check(result: int, what: str) -> None:
    if result < 0:
        raise OSError(-result, os.strerror(-result), what)
