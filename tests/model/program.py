"""A program: the setup of the clusters, and the steps that run on them. Its text has one call on each line.

setup(small=True, seed=7)
create_bucket()
put(key='a', data=1, api='swift')
"""

import ast
from typing import Any, NamedTuple

SITES = (0, 1)


class Step(NamedTuple):
    """An operation of the model, of the runner or of a driver, with its arguments.

    The arguments `there`, `api`, `bucket` and `key` say where a request goes, and HELD how its progress is held up.
    """

    name: str
    arguments: dict[str, Any]

    def __str__(self) -> str:
        return f"{self.name}({', '.join(f'{name}={value!r}' for name, value in self.arguments.items())})"


HELD = ("point", "seconds", "during")
"""A request is held up in its body (point 0) or before one of its internal writes, for some seconds or for a step."""


def step(name: str, /, **arguments: Any) -> Step:
    return Step(name, arguments)


class Program(NamedTuple):
    setup: dict[str, Any]
    steps: list[Step]

    def __str__(self) -> str:
        return "".join(f"{each}\n" for each in (Step("setup", self.setup), *self.steps))

    @classmethod
    def parse(cls, text: str) -> Program:
        calls = [each.value for each in ast.parse(text).body]
        steps = [
            Step(call.func.id, {each.arg: ast.literal_eval(each.value) for each in call.keywords}) for call in calls
        ]
        return cls(steps[0].arguments, steps[1:]) if steps and steps[0].name == "setup" else cls({}, steps)
