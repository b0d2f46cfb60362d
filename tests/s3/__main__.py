"""`python -m tests.s3 ENDPOINT --access KEY --secret SECRET`: the suite against any S3 endpoint.

Example: python -m tests.s3 http://127.0.0.1:8080 --access admin:admin --secret KEY -k checksums
         python -m tests.s3 --minio /usr/local/bin/minio      starts that program, and checks the recorded differences

Unknown options are passed to pytest, and the exit code is pytest's.
"""

import argparse
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.s3", description="The S3 suite against any endpoint.")
    parser.add_argument("--access", help="access key of a user who may make buckets")
    parser.add_argument("--secret")
    parser.add_argument("--alt", metavar="ACCESS,SECRET", help="keys of a user of another account, for some tests")
    parser.add_argument("--domain", default="localhost", help="whose subdomains name buckets")
    parser.add_argument("--peer", choices=["minio"], help="what the endpoint is: its recorded differences are expected")
    parser.add_argument(
        "--minio", metavar="PROGRAM", help="start this MinIO server program instead of using an endpoint"
    )
    return parser


def main(argv: Sequence[str]) -> int:
    parser = _parser()
    starts_minio = any(each.partition("=")[0] == "--minio" for each in argv)
    if not starts_minio:
        # Only here, or the value of one of pytest's options would be taken for the endpoint.
        parser.add_argument("endpoint", help="http://host:port")
    options, rest = parser.parse_known_args(argv)
    arguments = [f"--s3-domain={options.domain}"]
    if starts_minio:
        program = shutil.which(options.minio)
        if program is None:
            parser.error(f"--minio: {options.minio!r} is not an executable program")
        arguments.append(f"--s3-minio={program}")
    elif options.access is None or options.secret is None:
        parser.error("an endpoint needs --access and --secret")
    else:
        arguments += [f"--s3-endpoint={options.endpoint}", f"--s3-main={options.access},{options.secret}"]
        arguments += [f"--s3-peer={options.peer}"] if options.peer else []
    arguments += [f"--s3-alt={options.alt}"] if options.alt else []
    return int(pytest.main([str(Path(__file__).parent), *arguments, *rest]))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
