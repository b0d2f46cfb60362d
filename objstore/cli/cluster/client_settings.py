"""The settings with which third-party clients reach a cluster, as shell commands or as configuration files."""

import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from urllib.parse import urlsplit

from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.middleware.auth.tempauth.users import User

ALIAS = "objstore"
"""The name of the cluster in rclone and mc, and of its profile in aws."""


@dataclass(frozen=True, slots=True)
class ClientAccess:
    """What a client needs to know.

    pairs: The user's valid access keys, with the preferred one first.
    ca_file: The certificate that the client must trust, or "" if those of the system suffice.
    """

    url: str
    region: str
    user: User
    pairs: tuple[KeyPair, ...]
    ca_file: str = ""

    @property
    def plain_pair(self) -> KeyPair:
        """A key without special characters if the user has one, for syntaxes that cannot quote them."""
        return min(self.pairs, key=lambda pair: not re.fullmatch(r"[\w.+/=-]+", pair.id + pair.secret, re.ASCII))


def _aws(access: ClientAccess) -> Iterator[str]:
    yield "# aws, boto3 and other AWS SDKs: aws s3 ls"
    yield from _exports(_aws_keys(access.pairs[0]))
    yield from _exports({"AWS_ENDPOINT_URL": access.url, "AWS_CA_BUNDLE": access.ca_file})
    yield from _exports({"AWS_REGION": access.region, "AWS_DEFAULT_REGION": access.region})
    yield "unset AWS_SESSION_TOKEN"


def _rclone(access: ClientAccess) -> Iterator[str]:
    yield f"# rclone lsd {ALIAS}:"
    yield from _exports({f"RCLONE_CONFIG_{ALIAS}_{key}".upper(): value for key, value in _remote(access).items()})
    # Some versions of rclone refuse to start if AWS_CA_BUNDLE is set.
    yield _function(
        "rclone", {"AWS_CA_BUNDLE": ""} | ({"RCLONE_CA_CERT": access.ca_file} if access.ca_file else {}), []
    )


def _s3cmd(access: ClientAccess) -> Iterator[str]:
    yield "# s3cmd ls (s3cmd has no variable for the endpoint)"
    scheme, host = urlsplit(access.url)[:2]
    options = ["--config=/dev/null", f"--host={host}", f"--host-bucket={host}", f"--region={access.region}"]
    options += [
        "--ssl" if scheme == "https" else "--no-ssl",
        *filter(None, [access.ca_file and f"--ca-certs={access.ca_file}"]),
    ]
    yield _function("s3cmd", _aws_keys(access.plain_pair), options)


def _mc(access: ClientAccess) -> Iterator[str]:
    yield f"# mc ls {ALIAS}"
    (scheme, host), pair = urlsplit(access.url)[:2], access.plain_pair
    yield from _exports({f"MC_HOST_{ALIAS}": f"{scheme}://{pair.id}:{pair.secret}@{host}"})
    if access.ca_file:
        # Exported, this variable would replace the trusted certificates of most other programs too.
        yield _function("mc", {"SSL_CERT_FILE": access.ca_file}, [])


def _swift(access: ClientAccess) -> Iterator[str]:
    yield "# swift list"
    login = {"ST_AUTH": f"{access.url}/auth/v1.0", "ST_USER": access.user.identity, "ST_KEY": access.user.key}
    yield from _exports({**login, "OS_CACERT": access.ca_file})


def _aws_file(access: ClientAccess) -> Iterator[str]:
    yield f"# For ~/.aws/config: aws --profile {ALIAS} s3 ls"
    yield f"[profile {ALIAS}]"
    keys = {name.lower(): value for name, value in _aws_keys(access.pairs[0]).items()}
    yield from _ini({**keys, "endpoint_url": access.url, "region": access.region, "ca_bundle": access.ca_file})


def _rclone_file(access: ClientAccess) -> Iterator[str]:
    trust = f" --ca-cert {shlex.quote(access.ca_file)}" if access.ca_file else ""
    yield f"# For ~/.config/rclone/rclone.conf: rclone{trust} lsd {ALIAS}:"
    yield f"[{ALIAS}]"
    yield from _ini(_remote(access))


def _s3cmd_file(access: ClientAccess) -> Iterator[str]:
    yield "# For ~/.s3cfg: s3cmd ls"
    yield "[default]"
    (scheme, host), pair = urlsplit(access.url)[:2], access.plain_pair
    yield from _ini({"access_key": pair.id, "secret_key": pair.secret, "host_base": host, "host_bucket": host})
    yield from _ini({"bucket_location": access.region, "use_https": str(scheme == "https")})
    yield from _ini({"ca_certs_file": access.ca_file})


Renderer = Callable[[ClientAccess], Iterator[str]]
FOR_SHELL: Mapping[str, Renderer] = {"aws": _aws, "rclone": _rclone, "s3cmd": _s3cmd, "mc": _mc, "swift": _swift}
FOR_FILE: Mapping[str, Renderer] = {"aws": _aws_file, "rclone": _rclone_file, "s3cmd": _s3cmd_file}


def _aws_keys(pair: KeyPair) -> dict[str, str]:
    return {"AWS_ACCESS_KEY_ID": pair.id, "AWS_SECRET_ACCESS_KEY": pair.secret}


def _remote(access: ClientAccess) -> dict[str, str]:
    keys = {"access_key_id": access.plain_pair.id, "secret_access_key": access.plain_pair.secret}
    return {"type": "s3", "provider": "Other", "endpoint": access.url, "region": access.region, **keys}


def _exports(variables: Mapping[str, str]) -> Iterator[str]:
    return (f"export {name}={shlex.quote(value)}" for name, value in variables.items() if value)


def _function(program: str, variables: Mapping[str, str], options: list[str]) -> str:
    """Returns a shell function that runs a program. Secrets belong in `variables`, since all users see arguments."""
    assignments = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
    return f'{program}() {{ {assignments} command {shlex.join([program, *options])} "$@"; }}'


def _ini(settings: Mapping[str, str]) -> Iterator[str]:
    return (f"{key} = {value}" for key, value in settings.items() if value)
