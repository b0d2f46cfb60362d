"""Recorded conversations read from JSON Lines files into values; nothing is expanded or sent here."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.replay.cases import CaseError

_CONTINUES_FROM = 64 << 10
"""Larger bodies are sent after a 100 Continue, so that an error may come before them."""
_GUESSED_TYPES = frozenset({"application/octet-stream", "text/plain; charset=utf-8"})
_DEFAULT_TYPE = "binary/octet-stream"


@dataclass(frozen=True, slots=True)
class Auth:
    """user None: anonymous. how: v4-header, v4-query, v2-header, post-policy or none."""

    user: str | None = "main"
    how: str = "v4-header"
    expires_s: int = 3600
    has_wrong_secret: bool = False


@dataclass(frozen=True, slots=True)
class Request:
    """Every text may hold placeholders.

    form: The parts of a POST upload, as (name, value) or (name, value, {"filename": …}). `body` is then its file.
    policy: The form's policy document.
    """

    method: str
    target: str
    headers: Mapping[str, str] = field(default_factory=dict)
    body: Any = ""
    auth: Auth = Auth()
    form: Sequence[Sequence[Any]] = ()
    policy: Mapping[str, Any] | None = None

    @property
    def waits(self) -> bool:
        return isinstance(self.body, dict) and self.body["count"] > _CONTINUES_FROM


@dataclass(frozen=True, slots=True)
class Expected:
    """code: of an error. body None: it may be any. xml: the parsed document, or None."""

    status: int
    headers: Mapping[str, str] = field(default_factory=dict)
    code: str = ""
    body: Any = None
    xml: Mapping[str, Any] | None = None


@dataclass(frozen=True, slots=True)
class Step:
    request: Request
    expected: Expected
    pause_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Case:
    """One conversation. area: the name of its file, which is also its row (the feature that it pins)."""

    id: str
    area: str
    steps: tuple[Step, ...]

    @property
    def row(self) -> str:
        return self.area

    @property
    def sent_bytes(self) -> int:
        """Of long bodies."""
        bodies = [step.request.body for step in self.steps if isinstance(step.request.body, dict)]
        return sum(len(body["repeat"]) * body["count"] for body in bodies)


def is_folder_of_s3(folder: Path) -> bool:
    """Whether the cases of a folder are of this kind: they say who gave the answers."""
    first = next(iter(sorted(folder.glob("*.jsonl"))), None)
    if first is None:
        return False
    with open(first, encoding="utf-8") as file:
        line = file.readline()
    return '"by"' in line.partition('"steps"')[0]


def load_folder(folder: Path) -> list[Case]:
    """Every case of every *.jsonl file, files by name, cases in file order. Raises CaseError."""
    found = []
    for path in sorted(folder.glob("*.jsonl")):
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), start=1):
            try:
                found.append(parse_case(json.loads(line), path.stem))
            except (KeyError, TypeError, ValueError) as error:
                raise CaseError(f"{path}:{number}: not a recorded case: {error!r}") from error
    return found


def parse_case(raw: Mapping[str, Any], area: str) -> Case:
    # SeaweedFS guesses the type of what came without one. No recorded request names one of these.
    guesses = raw["by"] == ["seaweedfs"]
    return Case(raw["id"], area, tuple(_step(step, guesses_types=guesses) for step in raw["steps"]))


def _step(raw: Mapping[str, Any], *, guesses_types: bool) -> Step:
    request, auth = raw["request"], raw["request"].get("auth")
    form = request.get("form", ())
    return Step(
        Request(
            request["method"],
            request["target"],
            request.get("headers", {}),
            next((part[1] for part in form if part[0] == "file"), request.get("body", "")),
            Auth() if auth is None else _auth(auth),
            form,
            request.get("policy"),
        ),
        _expected(raw["response"], raw.get("aws", {}), guesses_types=guesses_types),
        float(raw.get("sleep", 0)),
    )


def _auth(raw: Mapping[str, Any]) -> Auth:
    return Auth(raw["user"], raw["how"], int(raw.get("expires", 3600)), raw.get("wrong") == "signature")


def _expected(recorded: Mapping[str, Any], aws: Mapping[str, Any], *, guesses_types: bool) -> Expected:
    """aws: what AWS documents instead; it is the one to give."""
    if aws:
        recorded = aws
    headers = dict(recorded.get("headers", {}))
    if guesses_types and headers.get("content-type") in _GUESSED_TYPES:
        headers["content-type"] = _DEFAULT_TYPE
    return Expected(
        recorded["status"],
        headers,
        recorded.get("code", ""),
        recorded.get("body"),
        recorded.get("xml"),
    )
