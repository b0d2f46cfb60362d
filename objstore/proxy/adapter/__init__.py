"""The adapter between typed operations on objects and a WSGI pipeline. The environ ends here.

The object layer above it takes and returns values. Each of its steps becomes one request to the rest of the pipeline,
so that encryption, keymasters and third-party filters see it.

    request.py       ObjectRequest is a client's request. A rule reads its values, and derives further requests from it.
    permissions.py   checks that client's permissions
    bound.py         BoundStore reads, lists, writes and deletes names on behalf of a request.
    store.py         ObjectStore does the same for a given environ, and turns statuses into results.
    terms.py         states a write's condition and privileges; order.py states its order, and contents.py its content.
    pins.py          records a key's state for snapshots. The proxy writes the pins, and readers of snapshots help it.

See doc/decisions/0055-object-layer.md.
"""
