"""The quorum rule, and that objstore/backend/consistency/quorum.py is the only module that computes it."""

import ast
import re
from pathlib import Path

import pytest

from objstore.backend.consistency.quorum import required_replicas

PACKAGE = Path(__file__).parents[4] / "objstore"
HOME = "backend/consistency/quorum.py"
OTHER_HALVES = {
    "runtime/disk/drive_health.py",
    "cli/tools/drive_audit.py",
    "http/client/round_pacer.py",
    "replication/databases/sender.py",
    "admin/reports/stored_buckets.py",
    "core/activity/redaction.py",
    "core/wire/audit_batch.py",
    "migrate/importing/drives/highway_hash.py",
    "migrate/importing/drives/quorum.py",
    "migrate/importing/drives/erasure_sets.py",
}
"""These take a median, halve the drives of one node, batches, rows or a text, or compute the quorums of MinIO."""
COUNT = re.compile(r"\b(len|sum)\(|count(?!\()|replicas|primaries|nodes|members|successes|expected")
TWO = re.compile(r"[/*] 2\b|\b2 \*|>> 1\b")


def halved_counts(source):
    """Returns the expressions that halve a count, or that double a value to compare it with a count."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.BinOp):
            is_rule = halves(node) and COUNT.search(ast.unparse(node.left))
        elif isinstance(node, ast.Compare) and not isinstance(node.ops[0], ast.Eq | ast.NotEq):
            is_rule = any(map(doubles, [node.left, *node.comparators])) and COUNT.search(ast.unparse(node))
        else:
            continue
        if is_rule:
            found.append(ast.unparse(node))
    return found


def halves(node):
    return (type(node.op), getattr(node.right, "value", None)) in ((ast.FloorDiv, 2), (ast.Div, 2), (ast.RShift, 1))


def doubles(node):
    is_product = isinstance(node, ast.BinOp) and isinstance(node.op, ast.Mult)
    return is_product and 2 in (getattr(node.left, "value", None), getattr(node.right, "value", None))


def test_no_other_module_computes_a_quorum():
    sources = {path.relative_to(PACKAGE).as_posix(): path.read_text() for path in PACKAGE.rglob("*.py")}
    found = {name: halved_counts(text) for name, text in sources.items() if TWO.search(text)}
    assert found.pop(HOME)
    strays = {name: rules for name, rules in found.items() if rules and name not in OTHER_HALVES}
    assert not strays, f"use the functions of {HOME}"


@pytest.mark.parametrize(
    "source", ["len(nodes) // 2 + 1", "(expected + 1) // 2", "gone * 2 > len(nodes)", "2 * sum(oks) <= total"]
)
def test_the_search_finds_the_usual_spellings(source):
    assert halved_counts(source)


@pytest.mark.parametrize(("is_strong", "sizes"), [(False, [1, 1, 2, 2, 3]), (True, [1, 2, 2, 3, 3])])
def test_a_write_needs_half_of_the_replicas_or_a_majority(is_strong, sizes):
    assert [required_replicas(count, is_strong=is_strong) for count in range(1, 6)] == sizes
