"""Shrinks a failing program: it removes steps and then arguments for as long as the same kind of failure remains."""

from collections.abc import Callable, Iterator

from tests.model.outcome import Outcome
from tests.model.program import Program, Step

_OPTIONAL = {
    "api", "there", "bucket", "size", "tag", "storage_class", "retain", "hold", "condition", "point", "seconds",
    "during", "bypass", "span", "head", "prefix", "delimiter", "after", "page", "style", "skip", "lock", "default",
    "existing", "markers", "deletions", "adds", "windows",
}  # fmt: skip
_NEED_NODES = ("grow", "lose_drive", "kill")
_REQUIRED = {("tag", "tag"), ("retain", "retain"), ("put_part", "size")}


def shrink(
    program: Program, failure: Outcome, run: Callable[[Program], Outcome], runs_max: int
) -> tuple[Program, Outcome]:
    """Returns the shortest program that was found within `runs_max` runs, and its outcome."""
    tried = {str(program)}

    def adopt(candidate: Program) -> bool:
        nonlocal program, failure
        if len(tried) > runs_max or str(candidate) in tried:
            return False
        tried.add(str(candidate))
        if (outcome := run(candidate)).kind == failure.kind:
            program, failure = candidate, outcome
        return failure is outcome

    # The steps that have not run go first, and then ever shorter stretches, from the end.
    adopt(program._replace(steps=[each for each in program.steps if _has_run(each, failure.log)]))
    before = None
    while before != program:
        before, length = program, max(len(program.steps) // 3, 1)
        while length:
            for end in range(len(program.steps), 0, -length):
                adopt(program._replace(steps=program.steps[: max(end - length, 0)] + program.steps[end:]))
            length //= 2
        while any(map(adopt, _simpler(program))):
            pass
    return program, failure


def _has_run(step: Step, log: list[str]) -> bool:
    return str(step) in log or f"# {step}" in log


def _simpler(program: Program) -> Iterator[Program]:
    """Yields the program without one of its options."""
    if not (program.setup.keys() & {"small", "erasure"} or any(name in str(program) for name in _NEED_NODES)):
        yield program._replace(setup=program.setup | {"small": True})
    for name in sorted(program.setup.keys() - {"seed", "small"}):
        yield program._replace(setup=_without(program.setup, name))
    for index, step in enumerate(program.steps):
        for name in step.arguments:
            if name in _OPTIONAL and (step.name, name) not in _REQUIRED:
                simpler = step._replace(arguments=_without(step.arguments, name))
                yield program._replace(steps=[*program.steps[:index], simpler, *program.steps[index + 1 :]])


def _without(arguments: dict, name: str) -> dict:
    return {each: value for each, value in arguments.items() if each != name}
