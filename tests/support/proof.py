"""Proves the cluster key on a blocking socket, for tests that send requests directly to storage servers."""

import os
import re
import socket
from pathlib import Path

from objstore.cluster.trust.live_traffic import read_policy
from objstore.cluster.trust.traffic_tls import tls_context
from objstore.core.traffic import TrafficMode
from objstore.core.wire.handshake import CHALLENGE, NONCE_BYTES, Hello, accept_challenge
from objstore.core.wire.protocol import OWN_PROTOCOL
from objstore.http.protocol.head import head_bytes
from objstore.runtime.net.listen import format_address


def proven(etc: Path, address: tuple[str, int], timeout_s: float) -> socket.socket:
    """Returns a connection on which the key in `etc` is proved, or a plain one if the server does not take proofs."""
    policy = read_policy(etc)
    sock = socket.create_connection(address, timeout_s)
    if policy.mode is TrafficMode.OPEN:
        return sock
    hello, head = Hello(format_address(address), policy.encrypts, os.urandom(NONCE_BYTES)), b""
    try:
        headers = [("Host", hello.address), OWN_PROTOCOL, hello.header(policy.keys)]
        sock.sendall(head_bytes("OPTIONS / HTTP/1.1", headers))
        while b"\r\n\r\n" not in head and (data := sock.recv(4096)):
            head += data
        found = re.search(rf"{CHALLENGE}: (.*)\r", head.decode("latin-1"))
        if found is None:
            sock.close()
            return socket.create_connection(address, timeout_s)
        agreement = accept_challenge(found[1], hello, policy.keys)
        assert agreement is not None, "the server's proof is wrong"
        sock.sendall(agreement.caller_proof())
        return tls_context(agreement.key, is_server=False).wrap_socket(sock) if agreement.uses_tls else sock
    except BaseException:
        sock.close()
        raise
