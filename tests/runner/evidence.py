"""Writes doc/evidence.md from the records of the test runs: python -m tests.runner.evidence [--since COMMIT]

Only results of the checkout's commit count, or those since COMMIT. Results with uncommitted changes never count.
The section on the damage campaign is kept as it is, because that campaign takes many hours and has no such records.
"""

import argparse
import sys
from collections import Counter, defaultdict

from objstore import __version__
from tests.runner import parts, results
from tests.support import prose

PAGE = parts.ROOT / "doc" / "evidence.md"
COUNTS = ("seeds", "mutations", "crash states")
_NAMED = 8
_CAMPAIGN = "\n## The damage campaign\n"
_NOTES = {
    "program": ("Programs of other projects", "The tests required these, or an environment that contains them:"),
    "upgrade": ("Upgrades", "These upgrades passed:"),
}


def page(default, complete, history):
    """Returns the text of the page.

    default, complete: The PartRecord of each part of these two runs.
    history: The commits whose results count, the oldest first.
    """
    tests = {}
    for record in (*default, *complete):
        variant = record.part.name if record.part.name in parts.VARIANTS else ""
        tests |= {(variant or name.split("/")[1], name): test for name, test in record.latest().items()}
    passed = [test for test in tests.values() if test["outcome"] == "passed"]
    sections = [
        f"# Evidence for release {__version__.rpartition('.')[0]}",
        "`python -m tests.runner.evidence` generates this page from the records of the test runs. "
        "[Testing](testing.md) describes the suites. Those of botocore, s3transfer, minio-go and pyarrow count as one "
        "test each.",
        *_runs({"./bin/runtests": default, "./bin/runtests --all": complete}, history),
        *_suites(tests),
    ]
    for kind, (title, opening) in _NOTES.items():
        texts = sorted({text for test in passed for text in test.get("notes", {}).get(kind, ())}, key=str.lower)
        sections += [f"## {title}", f"{opening} {'; '.join(texts)}." if texts else "None ran."]
    sections += ["## What did not run or pass", _gaps(default, complete, tests)]
    return prose.wrapped("\n\n".join(sections) + "\n")


def _runs(runs, history):
    rows = []
    for command, records in runs.items():
        attempts = [record.attempts[-1] for record in records if record.has_passed]
        commits = _range([commit[:8] for commit in sorted({each.commit for each in attempts}, key=history.index)])
        dates, counts = _range(sorted({each.date for each in attempts})), Counter(each.python for each in attempts)
        pythons = sorted(counts)
        if len(pythons) > 1:
            pythons = [f"{each} ({counts[each]} part{'s' * (counts[each] > 1)})" for each in pythons]
        rows.append((f"`{command}`", commits, dates, ", ".join(pythons), f"{len(attempts)} of {len(records)}"))
    return "## Runs", _table(("run", "commits", "dates", "Python", "parts that passed"), rows)


def _range(texts):
    return f"{texts[0]} to {texts[-1]}" if len(texts) > 1 else "".join(texts)


def _suites(tests):
    totals = defaultdict(Counter)
    for (suite, _), test in sorted(tests.items()):
        for row in (totals[suite], totals["all"]):
            row["CPU seconds"] += test["cpu_s"]
            if test["outcome"] == "passed":
                row.update({"passed": 1, "of them long": int(test["long"]), **test.get("counts", {})})
    totals["all"] = totals.pop("all", Counter())
    columns = ("passed", "of them long", *COUNTS, "CPU seconds")
    rows = [(suite, *(f"{row[each]:,.0f}" if row[each] else "" for each in columns)) for suite, row in totals.items()]
    return "## Tests", _table(("suite", *columns), rows)


def _gaps(default, complete, tests):
    lines = []
    for run, records in (("default", default), ("complete", complete)):
        states = defaultdict(list)
        for record in records:
            if not record.attempts:
                states["did not start"].append(record.part.name)
            elif not record.has_passed:
                states["failed" if record.attempts[-1].exit_code else "did not finish"].append(record.part.name)
        for state, names in states.items():
            lines.append(f"These parts of the {run} run {state}: {_listed(names, records)}.")
    failed = sorted({name for (_, name), test in tests.items() if test["outcome"] == "failed"})
    lines += [f"{_code(name)} failed." for name in failed]
    unstable = sorted({name for record in (*default, *complete) for name in record.unstable()})
    lines += [f"{_code(name)} failed, and then passed on the same commit." for name in unstable]
    reasons = Counter(test["reason"] for test in tests.values() if test["outcome"] == "skipped")
    for reason, number in sorted(reasons.items()):
        lines.append(f"{number} {'test was' if number == 1 else 'tests were'} skipped: {_code(reason)}")
    return "\n".join(f"- {line}" for line in lines) or "Everything ran and passed."


def _listed(names, records):
    """Returns the names of parts, or their number for a suite that has many of them."""
    here, in_all = (
        Counter(name.partition(".")[0] for name in each) for each in (names, [r.part.name for r in records])
    )
    few = [f"`{name}`" for name in names if here[name.partition(".")[0]] <= _NAMED]
    return ", ".join(few + [f"{n} of the {in_all[suite]} of `{suite}`" for suite, n in here.items() if n > _NAMED])


def _code(text):
    """Returns one line that Markdown shows as it is."""
    return "`{}`".format(" ".join(text.replace("`", "'").split()))


def _table(head, rows):
    lines = [f"| {' | '.join(row)} |" for row in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def main(words):
    parser = argparse.ArgumentParser(prog="python -m tests.runner.evidence", description=__doc__.partition(":")[0])
    parser.add_argument("--since", metavar="COMMIT", default="HEAD", help="also count the results since this commit")
    try:
        commits = results.commits_since(parser.parse_args(words).since)
    except ValueError as error:
        parser.error(str(error))
    default = [results.PartRecord(results.DEFAULT, part, commits) for part in parts.default_parts()]
    complete = [results.PartRecord(results.COMPLETE, part, commits) for part in parts.all_parts()]
    if not any(record.attempts for record in (*default, *complete)):
        parser.error("no test has run on this commit; run ./bin/runtests --all, or name an earlier commit with --since")
    _, heading, campaign = PAGE.read_text().partition(_CAMPAIGN)
    PAGE.write_text(page(default, complete, results.in_order(commits)) + heading + campaign)


if __name__ == "__main__":
    main(sys.argv[1:])
