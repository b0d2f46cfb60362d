"""Programs survive their text, and shrinking leaves only what a failure needs."""

from tests.model.generator import generate
from tests.model.outcome import Outcome
from tests.model.program import Program, step
from tests.model.shrink import shrink


def test_a_program_is_the_same_after_it_has_been_printed_and_parsed():
    for seed in range(50):
        assert Program.parse(str(generate(seed))) == generate(seed)


def test_shrinking_removes_the_steps_and_arguments_that_the_same_failure_does_not_need():
    def run(program):
        tagged = [number for number, each in enumerate(program.steps) if each.arguments.get("tag") == "needed"]
        is_deleted_later = tagged and any(each.arguments.get("key") == "last" for each in program.steps[tagged[0] :])
        return Outcome("wanted" if is_deleted_later else "another failure", log=list(map(str, program.steps)))

    steps = generate(3).steps
    put, delete = step("put", key="k", data=1, size=5, tag="needed"), step("delete", key="last", api="swift")
    program = Program({"seed": 3, "encrypts": True}, [*steps[:9], put, *steps[9:], delete, *steps])

    assert str(shrink(program, run(program), run, 200)[0]).splitlines() == [
        "setup(seed=3, small=True)",
        "put(key='k', data=1, tag='needed')",
        "delete(key='last')",
    ]
