"""Warnings about OBJSTORE_* variables that nothing reads, which are usually misspelt."""

import argparse
import difflib
import re
from collections.abc import Iterator, Mapping

from objstore.cli.environment import OF_SERVICE
lazy from objstore.cli.cluster import init, up

_PREFIX = "OBJSTORE_"
_NAMES = """
    CLUSTER CLUSTER_SECRET ACCESS_KEY SECRET_KEY RECOVERY_KEY JOIN_TOKEN KEY COMMAND MODULE REQUIREMENTS
    BIND PORT CONSOLE_PORT NODE_PORT BUCKETS DRIVES PEERS LOG GRACEFUL_TIMEOUT IMPORT_MINIO
"""
_KNOWN = frozenset(_PREFIX + name for name in _NAMES.split())
"""The variables that are no options, and the options that containers set, which saves their probes an import."""
_OF_OTHERS = re.compile(rf"OBJSTORE_(SOURCE_.*|TARGET_.*|TEST_.*|{OF_SERVICE})")
"""The variables of other stores and of tests, and those that Kubernetes sets for a service named objstore."""


def unknown_variables(environ: Mapping[str, str]) -> Iterator[str]:
    """Yields a message for each unknown variable. It does not include the value, which may be a secret."""
    names = [
        name
        for name, value in sorted(environ.items())
        if name.startswith(_PREFIX) and value and name.removesuffix("_FILE") not in _KNOWN
        if not _OF_OTHERS.fullmatch(name) and not (name.endswith("_PORT") and "://" in value)
    ]
    known = _KNOWN | _of_options() if names else _KNOWN
    for name in (name for name in names if name not in known):
        near = difflib.get_close_matches(name.removeprefix(_PREFIX), [each.removeprefix(_PREFIX) for each in known], 1)
        yield f"warning: the variable {name} is unknown and has no effect" + "".join(
            f"; did you mean {_PREFIX}{each}?" for each in near
        )


def _of_options() -> set[str]:
    found = {"--json"}  # The conventions add it to every command.
    for command in (init, up):
        parser = argparse.ArgumentParser()
        command.add_arguments(parser)
        found |= {flag for action in parser._actions for flag in action.option_strings if flag.startswith("--")}
    return {_PREFIX + flag.removeprefix("--").replace("-", "_").upper() for flag in found}
