"""The only module that uses pickle. Swift's disk and wire formats contain pickles, and only those are supported.

loads() accepts plain containers, text, bytes, numbers, and the few global names that occur in Swift's own pickles. Any
other name is rejected before it is looked up. dumps() writes protocol 2, the only one that every reader supports.
"""

import _codecs
import array
import io
import pickle
import struct
from collections.abc import Mapping
from itertools import chain
from typing import Any


class UnsafePickle(ValueError):
    """A pickle is malformed, or refers to a name that is not on the allow-list."""


class _Record:
    """An instance of one of Swift's classes on the allow-list, reduced to its attributes."""

    def __setstate__(self, state: Any) -> None:
        self.__dict__.update(state)


def _reconstruct(kind: type, base: type, state: Any) -> Any:
    """Replaces copy_reg._reconstructor for subclasses of dict, and returns only the mapping."""
    return dict(state) if state else {}


def _rebuild_array(kind: type, typecode: str, machine_format: int, data: bytes) -> array.array[Any]:
    """Replaces array._array_reconstructor. The array module checks the sizes and defines the machine format codes."""
    rebuilt: array.array[Any] = array.array(typecode)
    rebuilt.frombytes(data)
    # These odd codes are the big-endian integer formats.
    if machine_format in (3, 5, 7, 9, 11, 13):
        rebuilt.byteswap()
    return rebuilt


_PLAIN: dict[tuple[str, str], Any] = {
    ("_codecs", "encode"): _codecs.encode,
    ("builtins", "bytes"): bytes,
    ("__builtin__", "bytes"): bytes,
    ("builtins", "dict"): dict,
    ("__builtin__", "dict"): dict,
    ("builtins", "object"): object,
    ("__builtin__", "object"): object,
    ("copy_reg", "_reconstructor"): _reconstruct,
    ("copyreg", "_reconstructor"): _reconstruct,
    ("swift.common.header_key_dict", "HeaderKeyDict"): dict,
    ("swift.common.swob", "HeaderKeyDict"): dict,
}
_BUILDER: dict[tuple[str, str], Any] = _PLAIN | {
    ("array", "array"): array.array,
    ("array", "_array_reconstructor"): _rebuild_array,
    ("swift.common.ring.builder", "RingBuilder"): _Record,
}


class _Reader(pickle.Unpickler):
    def __init__(self, data: bytes, allowed: dict[tuple[str, str], Any], encoding: str) -> None:
        super().__init__(io.BytesIO(data), encoding=encoding)
        self._allowed = allowed

    def find_class(self, module: str, name: str) -> Any:
        try:
            return self._allowed[module, name]
        except KeyError:
            raise UnsafePickle(f"{module}.{name} may not be unpickled") from None

    def persistent_load(self, pid: Any) -> Any:
        raise UnsafePickle("persistent ids may not be unpickled")


def loads(data: bytes, *, encoding: str = "bytes") -> Any:
    """Unpickles plain values, and raises UnsafePickle for anything else. `encoding` decodes Python 2 byte strings."""
    return _loads(data, _PLAIN, encoding)


def loads_builder(data: bytes) -> Any:
    """Unpickles like loads(), and also accepts array.array and the instances that very old builder files contain."""
    value = _loads(data, _BUILDER, "latin-1")
    return vars(value) if isinstance(value, _Record) else value


def dumps(value: Any, protocol: int = 2) -> bytes:
    """Pickles plain values, by default with protocol 2, which every Swift release reads."""
    return pickle.dumps(value, protocol=protocol)


def dumps_bytes(pairs: Mapping[bytes, bytes]) -> bytes:
    """Pickles a mapping of bytes to bytes, with exactly the output of dumps() and in 70 % of the time.

    Protocol 2 has no bytes type. Each value is a call of _codecs.encode(text, "latin1"), which pickle looks up every
    time. Only the memo indexes (BINPUT) differ from one string to the next.
    """
    strings = [*chain.from_iterable(pairs.items())]
    if not 4 <= len(strings) <= len(_MEMO_OPCODES) or min(map(len, strings)) < 2:
        # pickle uses other opcodes for a single pair, for larger memo indexes, and for bytes that Python interns.
        return dumps(dict(pairs))
    if not b"".join(strings).isascii():
        strings = [string.decode("latin-1").encode() for string in strings]
    return _pickle_of(strings)


def loads_bytes(data: bytes) -> dict[bytes, bytes] | None:
    """Parses the output of the fast path of dumps_bytes(). Returns None for other data, which loads() may accept."""
    if not data.startswith(_BEGIN):
        return None
    # This split is a guess, because a string may contain the separator. It is right if it reproduces the pickle.
    pieces = data[len(_BEGIN) : -len(_END)].split(_NEXT, len(_MEMO_OPCODES) - 1)
    strings = [piece[string] for piece, string in zip(pieces, _STRING_IN, strict=False)]
    if len(strings) % 2 or _pickle_of(strings) != data:
        return None
    if not b"".join(strings).isascii():
        try:
            strings = [string.decode().encode("latin-1") for string in strings]
        except UnicodeError:
            return None
    return dict(zip(strings[::2], strings[1::2], strict=True))


def _pickle_of(strings: list[bytes]) -> bytes:
    """Builds the pickle of alternating keys and values, given as UTF-8. There are at most len(_MEMO_OPCODES)."""
    written = map(b"".join, zip(map(_LENGTH.pack, map(len, strings)), strings, _MEMO_OPCODES, strict=False))
    return _BEGIN + _NEXT.join(written) + _END


def _memo_opcodes(index: int) -> bytes:
    """Returns the opcodes that follow the string at an index."""
    if index == 0:
        return b"q\x02X\x06\x00\x00\x00latin1q\x03\x86q\x04Rq\x05"
    number = 3 + 3 * index
    return b"q%ch\x03\x86q%cRq%c" % (number, number + 1, number + 2)


_BEGIN, _NEXT, _END = b"\x80\x02}q\x00(c_codecs\nencode\nq\x01X", b"h\x01X", b"u."
_LENGTH = struct.Struct("<I")
_MEMO_OPCODES = [_memo_opcodes(index) for index in range(84)]
_STRING_IN = [slice(_LENGTH.size, -len(opcodes)) for opcodes in _MEMO_OPCODES]


def _loads(data: bytes, allowed: dict[tuple[str, str], Any], encoding: str) -> Any:
    try:
        return _Reader(data, allowed, encoding).load()
    except UnsafePickle:
        raise
    except Exception as error:  # A malformed pickle can raise almost any exception.
        # repr() is avoided, because that of a UnicodeDecodeError contains all of the data.
        raise UnsafePickle(f"not a readable pickle: {type(error).__name__}: {error}") from None
