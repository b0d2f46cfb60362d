"""objstore-oldies: lists long-running objstore processes, such as those that still run old code after an upgrade."""

import argparse
import sys

from objstore.cli.processes.listing import hours, print_processes
from objstore.cli.terminal import OK, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.runtime.process.table import objstore_processes

_EXAMPLE = """\
example:
  objstore-oldies -a 48        list processes that have run for at least two days

Exit code: 0.
"""


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-oldies", "List long-running objstore processes on this node.", _EXAMPLE)
    parser.add_argument(
        "-a", "--age", type=hours, default=720.0, metavar="HOURS", help="minimum age in hours (default: 720)"
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    print_processes(
        [each for each in objstore_processes() if each.age_s >= arguments.age * 3600], terminal, as_json=arguments.json
    )
    return OK


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
