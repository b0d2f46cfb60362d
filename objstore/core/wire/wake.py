"""WAKE: a request will follow that may need the server's drives. Pure.

    WAKE /drives

    204     no drive is known to be spinning up
    202     at least one is, so the caller asks again

backend/peers/waker.py sends the request, and admin/node/waking.py handles it. See doc/decisions/0086-idle-drives.md.
"""

METHOD = "WAKE"
TARGET = "drives"
HOLD_S = 0.2
"""A server waits this long for its drives before it responds."""
