"""MinIO's way to write a command line, and the program `minio`, which is objstore under another name.

The package does not install that name. A user creates it as a link to `objstore`, and the image has it as a script.
"""

import re
from collections.abc import Sequence

from objstore import __version__

NAME = "minio"
AS_MINIO = "--as-minio"
"""The first argument with which a script says that it was called as `minio`."""
COMPARED_RELEASE = "RELEASE.2025-01-20T14-49-07Z"
"""The release of MinIO with which the tests compare objstore. Scripts parse it to decide which features they use."""
VERSION = f"{NAME} version {COMPARED_RELEASE} (objstore {__version__}, in the place of that release of MinIO)"
_SERVER = "server"
_SWITCHES = frozenset({"--quiet", "--anonymous", "--json", "--compat", "--no-compat", "--log-compress", "--help", "-h"})
"""The flags that take no value."""
_TRUTH = dict.fromkeys(("1", "t", "true"), True) | dict.fromkeys(("0", "f", "false"), False)
_has_one_dash = re.compile(r"-[a-z][a-z-]+(=|$)").match


def server_command(words: Sequence[str]) -> list[str] | None:
    """Returns `[FLAG ...] server ...` as a command line that begins with `server`, or None for any other command."""
    is_value = False
    for index, word in enumerate(words):
        if is_value:
            is_value = False
        elif word.startswith("-"):
            is_value = "=" not in word and _with_two_dashes(word) not in _SWITCHES
        else:
            return [_SERVER, *_usual_flags([*words[:index], *words[index + 1 :]])] if word == _SERVER else None
    return None


def _usual_flags(words: Sequence[str]) -> list[str]:
    """Rewrites the spellings that Go's programs also accept: -address, --quiet=true and --quiet=false."""
    end = words.index("--") if "--" in words else len(words)
    found = []
    for word in map(_with_two_dashes, words[:end]):
        flag, _, value = word.partition("=")
        if flag not in _SWITCHES or value.lower() not in _TRUTH:
            found.append(word)
        elif _TRUTH[value.lower()]:
            found.append(flag)
    return [*found, *words[end:]]


def _with_two_dashes(word: str) -> str:
    return f"-{word}" if _has_one_dash(word) else word
