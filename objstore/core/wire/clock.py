"""The header with which a storage server says, in its response to OPTIONS, that its Date is not confirmed. Pure.

X-Objstore-Unconfirmed-Clock: <a number for the boot of the server's kernel>
"""

UNCONFIRMED_CLOCK = "x-objstore-unconfirmed-clock"
