"""The cluster secret that `objstore server` derives from the root keys, which are all that MinIO's nodes share."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from objstore.cli.cluster.options.peers import SECRET_VARIABLE, given_secret
from objstore.cli.terminal import CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation import secret
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.disk.fs import Fs


@contextmanager
def applied(directory: ClusterDirectory, pair: KeyPair | None, terminal: Terminal) -> Iterator[Terminal]:
    """Yields the terminal for peers.prepare(), and afterwards records the origin of the key that it has stored.

    pair: The root keys, if the secret may be derived from them. They never replace a secret of the operator's.
    Raises CommandError.
    """
    try:
        if given_secret(terminal.environ):
            yield terminal
            secret.record_origin(directory.etc, Fs(), is_from_root_keys=False)
        elif pair is not None and _is_replaceable(directory, text := f"the root keys\n{pair.id}\n{pair.secret}\n."):
            yield replace(terminal, environ={**terminal.environ, SECRET_VARIABLE: text})
            secret.record_origin(directory.etc, Fs(), is_from_root_keys=True)
        else:
            yield terminal
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None


def _is_replaceable(directory: ClusterDirectory, text: str) -> bool:
    stored = secret.read_key(directory.etc)
    # The origin is not recorded by release 0.6, or by a start that was interrupted.
    return stored is None or secret.is_from_root_keys(directory.etc) or stored == secret.PeerKey.derive(text)
