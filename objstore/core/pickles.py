"""The only place that unpickles or pickles: Swift's disks and wire hold pickles, so we read and write just those.

loads() admits plain containers, text, bytes and numbers, and the few names that Swift's own pickles hold; any
other name in the stream is refused before it is looked up. dumps() writes protocol 2, the only one every reader shares.
"""

from __future__ import annotations

import _codecs
import array
import io
import pickle
import struct
from collections.abc import Mapping
from itertools import chain
from typing import Any


class UnsafePickle(ValueError):
    """A pickle that is broken, or names something beyond the allow-list."""


class _Record:
    """An instance of a foreign class of the allow-list, reduced to its attributes."""

    def __setstate__(self, state: Any) -> None:
        self.__dict__.update(state)


def _reconstruct(kind: type, base: type, state: Any) -> Any:
    """copy_reg._reconstructor for dict subclasses: the mapping alone."""
    return dict(state) if state else {}


def _rebuild_array(kind: type, typecode: str, machine_format: int, data: bytes) -> array.array[Any]:
    """array._array_reconstructor, sizes checked by array itself; machine formats as the array module numbers them."""
    rebuilt: array.array[Any] = array.array(typecode)
    rebuilt.frombytes(data)
    # Odd numbers of the unsigned 16 and 32 bit formats are big-endian.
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
    """Plain values of a pickle. encoding: how Python 2 byte strings come out. Raises UnsafePickle on anything else."""
    return _loads(data, _PLAIN, encoding)


def loads_builder(data: bytes) -> Any:
    """As loads, admitting array.array and the attribute style of very old ring builders."""
    value = _loads(data, _BUILDER, "latin-1")
    return vars(value) if isinstance(value, _Record) else value


def dumps(value: Any, protocol: int = 2) -> bytes:
    """Protocol 2 of plain values: the bytes that every Swift release reads."""
    return pickle.dumps(value, protocol=protocol)


def dumps_bytes(pairs: Mapping[bytes, bytes]) -> bytes:
    """As dumps() of a mapping of bytes to bytes, to the byte, in seven tenths of the time.

    Protocol 2 has no bytes: each is a call of _codecs.encode(text, "latin1"), which pickle looks up anew. Only the
    numbers under which it remembers every step (BINPUT) differ from one string to the next."""
    strings = [*chain.from_iterable(pairs.items())]
    if not 4 <= len(strings) <= len(_REMEMBERED) or min(map(len, strings)) < 2:
        # A lone pair, larger numbers, and the bytes that Python holds once only are written in other ways.
        return dumps(dict(pairs))
    if not b"".join(strings).isascii():
        strings = [string.decode("latin-1").encode() for string in strings]
    return _pickle_of(strings)


def loads_bytes(data: bytes) -> dict[bytes, bytes] | None:
    """The mapping that dumps_bytes() wrote in its own way; None for anything else, which loads() may understand."""
    if not data.startswith(_BEGIN):
        return None
    # A guess, for a string may hold what stands between two. It is right if it makes the same pickle.
    pieces = data[len(_BEGIN) : -len(_END)].split(_NEXT, len(_REMEMBERED) - 1)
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
    """strings: keys and values in turn, as UTF-8; no more of them than _REMEMBERED has."""
    written = map(b"".join, zip(map(_LENGTH.pack, map(len, strings)), strings, _REMEMBERED, strict=False))
    return _BEGIN + _NEXT.join(written) + _END


def _remembered(index: int) -> bytes:
    """The opcodes behind the string of an index."""
    if index == 0:
        return b"q\x02X\x06\x00\x00\x00latin1q\x03\x86q\x04Rq\x05"
    number = 3 + 3 * index
    return b"q%ch\x03\x86q%cRq%c" % (number, number + 1, number + 2)


_BEGIN, _NEXT, _END = b"\x80\x02}q\x00(c_codecs\nencode\nq\x01X", b"h\x01X", b"u."
_LENGTH = struct.Struct("<I")
_REMEMBERED = [_remembered(index) for index in range(84)]
_STRING_IN = [slice(_LENGTH.size, -len(opcodes)) for opcodes in _REMEMBERED]


def _loads(data: bytes, allowed: dict[tuple[str, str], Any], encoding: str) -> Any:
    try:
        return _Reader(data, allowed, encoding).load()
    except UnsafePickle:
        raise
    except Exception as error:  # A broken pickle can raise nearly anything; all of it means the same.
        # Not its repr(): that of a UnicodeDecodeError is all of the data.
        raise UnsafePickle(f"not a readable pickle: {type(error).__name__}: {error}") from None
