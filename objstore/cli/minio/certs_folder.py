"""MinIO's folder of certificates.

public.crt, private.key              turn on HTTPS, and serve every client for which no other certificate fits
NAME/public.crt, NAME/private.key    serve the host names in that certificate (the setting cert_dir)
CAs/                                 authorities that outgoing connections trust besides those of the system
"""

import argparse
import os
from collections.abc import Callable, Mapping
from pathlib import Path

from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.minio.settings import checked
from objstore.cli.minio.variables import MinioVariables
from objstore.runtime.config.server import CLIENT_FACING_ROLES
from objstore.runtime.disk import presence
from objstore.runtime.net import client_tls
from objstore.runtime.net.server_certificate import (
    AUTHORITIES_FOLDER,
    CERTIFICATE_FILE,
    KEY_FILE,
    PASSWORD_VARIABLE,
    UnusableCertificate,
    certificates_in,
    entries_of,
    pairs_below,
)


def use(
    arguments: argparse.Namespace,
    variables: MinioVariables,
    environ: Mapping[str, str],
    declaration: Declaration,
    warn: Callable[[str], None],
) -> dict[str, str]:
    """Applies the folder to this process and to the declaration, and returns the variables for the HTTPS of `up`.

    Raises CommandError.
    """
    named = arguments.certs_dir or os.path.join(arguments.config_dir or "~/.minio", "certs")
    folder = Path(os.path.abspath(os.path.expanduser(named)))
    certificate, key = folder / CERTIFICATE_FILE, folder / KEY_FILE
    if password := variables.exact(PASSWORD_VARIABLE):
        os.environ[PASSWORD_VARIABLE] = password  # It may have come from a file.
    # A container that runs as another user keeps root's HOME. Any other closed folder may hide certificates.
    is_usable = bool(arguments.certs_dir or arguments.config_dir) or os.access(os.path.expanduser("~"), os.X_OK)
    _trust(folder, warn)
    if environ.keys() & {"OBJSTORE_TLS_CERT", "OBJSTORE_TLS_SELF_SIGNED"} and not arguments.certs_dir:
        return {}
    if is_usable and (presence.lexists(certificate) or presence.lexists(key)):
        for setting in (f"{role}.cert_dir" for role in CLIENT_FACING_ROLES):
            declaration.settings[setting] = checked(setting, "--certs-dir", str(folder))
        return {"OBJSTORE_TLS_CERT": str(certificate), "OBJSTORE_TLS_KEY": str(key)}
    if arguments.certs_dir or pairs_below(str(folder)):
        warn(f"warning: {folder} has no readable {CERTIFICATE_FILE}, so it does not turn on HTTPS")
    return {}  # A store that has served HTTPS keeps the paths of its certificate.


def _trust(folder: Path, warn: Callable[[str], None]) -> None:
    """Trusts the authorities and, as MinIO does, the server's own certificate, which other sites may share."""
    authorities = []
    for path in filter(presence.is_usable_file, entries_of(folder / AUTHORITIES_FOLDER)):
        try:
            authorities += certificates_in(path)
        except UnusableCertificate as error:
            warn(f"warning: {error}; the file is ignored")
    try:
        authorities += certificates_in(folder / CERTIFICATE_FILE)[:1]
    except UnusableCertificate:
        pass  # The file is optional, and `up` reports an invalid one.
    client_tls.trust_also("".join(authorities))
