"""The option --website-domain of `objstore up` and `objstore init`, which is stored in the proxy's file."""

import argparse

from objstore.cli.s3_settings import s3_settings
from objstore.cli.terminal import USAGE, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.ini_defaults import set_defaults
from objstore.proxy.s3.settings import parse_domains


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--website-domain",
        metavar="DOMAIN,...",
        type=_domains,
        help="serve the websites of buckets at BUCKET.DOMAIN, and a bucket named DOMAIN at DOMAIN; saved in DIR "
        "(default: s3-website.localhost)",
    )


def apply(directory: ClusterDirectory, arguments: argparse.Namespace) -> None:
    """Saves the option. Raises CommandError or ConfigError."""
    if not arguments.website_domain or not directory.has_proxy:
        return
    for domain in s3_settings(directory.proxy_conf).storage_domain:
        if domain.lower().strip(".") in arguments.website_domain:
            why = (
                f"--website-domain: {domain} is the storage_domain of the S3 API; choose another, such as web.{domain}"
            )
            raise CommandError(why, code=USAGE)
    try:
        set_defaults(directory.proxy_conf, {"website_domain": ", ".join(arguments.website_domain)})
    except OSError as error:
        raise CommandError(f"{directory.proxy_conf}: cannot store the website domain ({error.strerror})") from None


def _domains(text: str) -> tuple[str, ...]:
    try:
        return parse_domains(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
