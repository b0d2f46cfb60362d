"""The form of a framed body (object_put.py) in which the object bypasses the socket on one machine.

    < 100 Continue
    < X-Objstore-Shared-Memory: <address>         a file in memory that has room for two blocks

    > --<boundary>
    > X-Document: object body
    > X-Objstore-Shared-Memory: yes               without it, the object follows as usual
    >
    > <bytes of the object so far>                a line after each block, at the end, and now and then in between
    < 100 Continue                                a block is on disk; the last two blocks get none
    > …
    >
    > --<boundary>                                the footers, as usual

The sender writes each byte at its offset in the object, modulo the size of the file. It may fill the file at once, and
one more block after each further 100 Continue. The object's length must be known.

A sender of several replicas can propose a file of its own, the window, so that it need not write each byte for each
server. A server that can read the window offers that address, and everything else stays the same.

    > X-Objstore-Shared-Memory: <address>         in the request; the window is the first 8 MiB of that file
"""

SHARED_MEMORY = "x-objstore-shared-memory"
BLOCK_COUNT = 2
WINDOW_BYTES = 8 << 20


def shared_preamble(boundary: str) -> bytes:
    """Returns the bytes with which a sender accepts the offer."""
    return f"--{boundary}\r\nX-Document: object body\r\n{SHARED_MEMORY}: yes\r\n\r\n".encode("latin-1")


def progress_line(size_bytes: int) -> bytes:
    return b"%d\r\n" % size_bytes
