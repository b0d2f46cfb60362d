"""The header with which an object server reports that a write has replaced a stub (core/stubs.py).

> PUT or DELETE that replaces a stub       < X-Backend-Objstore-Replaced-Stub: <its reference>
"""

REPLACED_STUB = "x-backend-objstore-replaced-stub"
