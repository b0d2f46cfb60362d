"""The names that doc/python.md has listed in any release still work, with their signatures."""

import pytest

from tests.promises import python_api, python_promises


def test_every_released_name_and_signature_still_works():
    if found := python_promises.breaches(python_promises.read()):
        pytest.fail(python_promises.report(found), pytrace=False)


def test_the_record_keeps_what_was_released_and_gains_only_documented_names():
    promises = [each for each in python_promises.read() if each.line]
    assert sum(each.release == "0.5" for each in promises) == 98, "never edit this file"
    names = {(each.module, each.name) for each in promises}
    assert names <= set(python_promises.documented()), "only the names in doc/python.md are promised"


@pytest.mark.parametrize(
    ("old", "new", "is_kept"),
    [
        ("(a, b=)", "(a, b=, c=, *, d=)", True),
        ("(a, *, b)", "(a, b=)", True),
        ("(a, b=)", "(*args, **kwargs)", True),
        ("(a, /)", "(b)", True),
        ("(a, _lock=)", "(a)", True),
        ("(a, b=)", "(a, c=, b=)", False),
        ("(a, b=)", "(a, b)", False),
        ("(a, b=)", "(a, *, b=)", False),
        ("(a)", "(b)", False),
        ("(a)", "(a, /)", False),
        ("(a)", "(a, *, b)", False),
        ("(a, *, b=)", "(a)", False),
        ("(a, *more)", "(a)", False),
        ("(a, **more)", "(a, *more)", False),
    ],
)
def test_a_signature_is_kept_if_it_takes_every_old_call(old, new, is_kept):
    assert python_promises.accepts(new, old) == is_kept


@pytest.mark.parametrize(
    ("module", "line", "problem", "advice"),
    [
        ("objstore.never_existed", "", "is gone", "Restore it"),
        ("objstore.testing", "never_existed()", "is gone", "Restore it"),
        ("objstore.core.timestamp", "Timestamp.never_existed", "is gone", "Restore it"),
        ("objstore.core.timestamp", "Timestamp.parse", "is a method", "Restore it"),
        ("objstore.core.timestamp", "Timestamp.normal()", "takes no call", "Keep the old"),
        ("objstore.storage.address", "ObjectAddress(partition, device)", "but takes (device, ", "put new ones last"),
        ("objstore.client.exchange", "ReplayableBody: size", "ReplayableBody.pieces: is not in", "lacks it"),
        ("objstore.storage.engine", "Engine.open(address)", "open(preferences): is not in", "lacks it"),
    ],
)
def test_a_breach_is_reported_with_advice(module, line, problem, advice):
    text = python_promises.report(python_promises.breaches([python_promises.Promise("0.5", module, line)]))
    assert problem in text and advice in text


def test_a_class_is_described_with_its_methods_and_the_attributes_of_its_instances():
    class Reader:
        __module__ = "objstore.example"

        def __init__(self, path, *, mode="r"):
            self.path, self._mode = path, mode

        def open(self, size=0):
            self.size = size

    lines = ["Reader(path, *, mode=)", "Reader.open(size=)", "Reader.path", "Reader.size"]
    assert list(python_api.describe("Reader", Reader, "objstore.example")) == lines
