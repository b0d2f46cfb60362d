"""core/pickles.py: accepted and refused pickles. Memcached values and REPLICATE responses could otherwise run code."""

import array
import os
import pickle
import subprocess
from collections import OrderedDict

import pytest

from objstore.core.pickles import UnsafePickle, dumps, dumps_bytes, loads, loads_builder, loads_bytes


class Exploit:
    def __init__(self, call, *arguments):
        self.call, self.arguments = call, arguments

    def __reduce__(self):
        return self.call, self.arguments


@pytest.mark.parametrize("protocol", range(6))
@pytest.mark.parametrize("value", [{"a": [1, 2.5, None, True], b"k": (b"v", "w")}, [], b""])
def test_plain_values_survive(value, protocol):
    assert loads(pickle.dumps(value, protocol)) == value


@pytest.mark.parametrize("protocol", range(6))
def test_a_set_survives_where_it_needs_no_global(protocol):
    pickled = pickle.dumps({"s": {1, 2}}, protocol)
    if protocol < 4:
        with pytest.raises(UnsafePickle):
            loads(pickled)
    else:
        assert loads(pickled) == {"s": {1, 2}}


def test_dumps_writes_bytes_as_swift_does():
    assert dumps({b"a": b"b"}).startswith(b"\x80\x02}q\x00c_codecs\nencode\n")


@pytest.mark.parametrize(
    "payload",
    [
        Exploit(os.system, "true"),
        Exploit(subprocess.Popen, ["true"]),
        Exploit(eval, "1"),
        Exploit(getattr, "x", "upper"),
        OrderedDict(a=1),
    ],
    ids=lambda value: repr(value)[:30],
)
@pytest.mark.parametrize("reader", [loads, loads_builder])
def test_anything_else_is_refused(payload, reader):
    with pytest.raises(UnsafePickle):
        reader(pickle.dumps(payload))


@pytest.mark.parametrize("data", [b"", b"x", b"\x80\x02}", b"\x80\x7f", pickle.dumps([1] * 9)[:-3]])
def test_broken_pickles_are_refused(data):
    with pytest.raises(UnsafePickle):
        loads(data)


def test_builder_reader_admits_arrays():
    for protocol in (2, 3, 5):
        assert loads_builder(pickle.dumps({"row": array.array("H", [1, 2, 65535])}, protocol))["row"].tolist() == [
            1,
            2,
            65535,
        ]
    with pytest.raises(UnsafePickle):
        loads(pickle.dumps(array.array("H", [1])))


@pytest.mark.parametrize("count", [1, 2, 3, 42, 43, 100])
@pytest.mark.parametrize("value", [b"", b"x", b"ab", b"\xc3\xbc\xff", b"v" * 70_000], ids=len)
def test_a_mapping_of_bytes_is_written_as_pickle_writes_it(count, value):
    pairs = {b"key %d" % number: value + b"%d" % number if len(value) > 1 else value for number in range(count)}
    assert dumps_bytes(pairs) == pickle.dumps(pairs, 2)


@pytest.mark.parametrize("count", [2, 3, 42])
@pytest.mark.parametrize("value", [b"ab", b"\xc3\xbc\xff", b"v" * 70_000], ids=len)
def test_a_mapping_of_bytes_is_read_back(count, value):
    pairs = {b"key %d" % number: value + b"%d" % number for number in range(count)}
    assert loads_bytes(dumps_bytes(pairs)) == pairs == loads(dumps_bytes(pairs))


@pytest.mark.parametrize("position", [0, 1, 3])
def test_a_string_that_holds_what_stands_between_two_is_not_cut_there(position):
    strings = [b"first", b"1234", b"second", b"5678"]
    strings[position] += b"q\x06h\x03\x06q\x07Rq\x08h\x01X\x02\x00\x00\x00ab" * 2
    pairs = dict(zip(strings[::2], strings[1::2], strict=True))
    assert loads_bytes(dumps_bytes(pairs)) in (None, pairs)
    assert loads(dumps_bytes(pairs)) == pairs


def test_what_is_not_to_the_byte_what_we_write_is_left_to_the_general_reader():
    whole = dumps_bytes({b"first": b"1234", b"second": b"\xe9\xe9"})
    for cut in range(len(whole)):
        assert loads_bytes(whole[:cut]) is None
    for position in range(len(whole)):
        changed = whole[:position] + bytes([whole[position] ^ 0x41]) + whole[position + 1 :]
        found = loads_bytes(changed)
        assert found is None or found == loads(changed)
    for other in (whole + b".", dumps({b"a": b"b"}), dumps(OrderedDict()), dumps({"text": "text"}), b""):
        assert loads_bytes(other) is None


@pytest.mark.parametrize("key", [b"", b"k", b"key", b"\xe9\xe9"])
def test_keys_of_bytes_of_any_length(key):
    pairs = {b"first": b"1234", key: b"value"}
    assert dumps_bytes(pairs) == pickle.dumps(pairs, 2)
