"""Command-line parsing that allows options anywhere, including between repeated positional arguments."""

import argparse
from collections.abc import Sequence


def parse_arguments(parser: argparse.ArgumentParser, argv: Sequence[str]) -> argparse.Namespace:
    """Parses the arguments, and exits with code 2 on a usage error.

    parser.parse_args() gives an optional or repeated positional argument only the words before the next option, so it
    would reject `tag photos --remove owner project=moon`.
    """
    words = list(argv)
    behind = words[words.index("--") + 1 :] if "--" in words else []
    if any(word.startswith("-") for word in behind):
        # parse_intermixed_args() would treat the words after "--" as options.
        return parser.parse_args(words)
    return parser.parse_intermixed_args(words)
