"""The modules and public names of earlier releases still work, with a DeprecationWarning if they have moved."""

import importlib
import subprocess
import sys
import warnings
from functools import reduce
from pathlib import Path

import pytest

from objstore.compatibility.moved_names import ATTRIBUTES, COMMANDS, MODULES, NAMES

RELEASED = [line.split() for line in Path(__file__).with_name("python_names.txt").read_text().splitlines()[1:]]
# These were helpers of the evaluator that computed wrong condition values. No page of doc/ has offered them.
REMOVED = {f"ConditionValues.{name}" for name in ("s3_header", "parameter", "part_of_user")}


def python(*arguments):
    return subprocess.run([sys.executable, "-P", *arguments], capture_output=True, text=True)


def test_every_released_module_and_name_can_be_imported():
    missing = []
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        for path, *names in RELEASED:
            module = importlib.import_module(path)
            for name in set(names) - REMOVED:
                try:
                    reduce(getattr, name.split("."), module)
                except AttributeError:
                    missing.append(f"{path}:{name}")
    assert len(RELEASED) > 850
    assert not missing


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
