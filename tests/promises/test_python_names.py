"""The modules, public names and signatures of earlier releases still work, with a warning if they have changed."""

import importlib
import subprocess
import sys
from collections import Counter

import pytest

from objstore.compatibility.moved_names import ATTRIBUTES, COMMANDS, MODULES, NAMES
from tests.promises import python_api, python_exceptions, python_promises


def python(*arguments):
    return subprocess.run([sys.executable, "-P", *arguments], capture_output=True, text=True)


def test_every_released_name_and_signature_still_works():
    found = python_promises.breaches(python_promises.read())
    if unexpected := [each for each in found if each.key not in python_exceptions.KEYS]:
        pytest.fail(python_promises.report(unexpected), pytrace=False)
    outdated = python_exceptions.KEYS - {each.key for each in found}
    assert not outdated, "these work again, so remove them from python_exceptions.py"


def test_the_record_keeps_what_was_released_and_gains_only_documented_names():
    promises = python_promises.read()
    counts = Counter(each.release for each in promises if each.line)
    released = {"0.2": 10251, "0.3": 13049, "0.4": 4784, "0.5": 98}
    assert {release: counts[release] for release in released} == released, "never edit these files"
    later = {(it.module, it.name) for it in promises if it.line and it.release not in python_promises.COMPLETE}
    assert later <= set(python_promises.documented()), "only the names in doc/python.md are promised"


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
        ("objstore.never_existed", "", "is gone", "moved_names.py"),
        ("objstore.testing", "never_existed()", "is gone", "moved_names.py"),
        ("objstore.core.timestamp", "Timestamp.never_existed", "is gone", "moved_names.py"),
        ("objstore.core.timestamp", "Timestamp.parse", "is a method", "Restore it"),
        ("objstore.core.timestamp", "Timestamp.normal()", "takes no call", "changed_calls.py"),
        ("objstore.storage.address", "ObjectAddress(partition, device)", "but takes (device, ", "put new ones last"),
        ("objstore.client.exchange", "ReplayableBody: size", "ReplayableBody.pieces: is not in", "of its own"),
        ("objstore.storage.engine", "Engine.open(address)", "open(preferences): is not in", "of its own"),
    ],
)
def test_a_breach_is_reported_with_advice(module, line, problem, advice):
    text = python_promises.report(python_promises.breaches([python_promises.Promise("0.4", module, line)]))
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


def test_every_row_of_the_table_leads_to_a_current_name():
    """Warnings are errors here, so a row that leads to another old name fails."""
    for new in MODULES.values():
        assert importlib.import_module(new).__name__ == new
    targets = list(COMMANDS.values())
    for module, names in NAMES.items():
        assert not names.keys() & vars(importlib.import_module(module)).keys(), "an old name is in use again"
        targets += [new if ":" in new else f"{module}:{new}" for new in names.values()]
    targets += [new for attributes in ATTRIBUTES.values() for new in attributes.values() if ":" in new]
    for target in targets:
        module, _, name = target.partition(":")
        assert name in vars(importlib.import_module(module)), target


def test_an_old_name_warns_its_caller_and_names_the_new_one():
    module, names = next(iter(NAMES.items()))
    old, new = next(iter(names.items()))
    with pytest.warns(DeprecationWarning, match=f"{old} is deprecated; use .*{new}") as caught:
        getattr(importlib.import_module(module), old)
    assert caught[0].filename == __file__


def test_a_name_that_never_existed_is_an_ordinary_error():
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("objstore.proxy.never_existed")
    assert not hasattr(importlib.import_module(next(iter(NAMES))), "never_existed")


@pytest.mark.long
@pytest.mark.long_except("proxy_server", "ring_builder")
@pytest.mark.parametrize("module", ["object_auditor", "proxy_server", "ring_builder", "get_nodes"])
def test_an_old_command_module_runs_as_a_program_and_from_a_console_script(module):
    usage = f"usage: objstore-{module.replace('_', '-')}"
    assert python("-m", f"objstore.cli.{module}", "--help").stdout.startswith(usage)
    assert python("-c", f"from objstore.cli.{module} import main; main()", "--help").stdout.startswith(usage)
