"""The versions of a bucket in the native format. See doc/formats/entries.md.

The proxy orders, reads and removes the entries of a key (proxy/entries/). This package gives a client's request the
name of an entry, and gives the response the form of its API. The rules of the two APIs are those in versions/.

    key.py         the entries of one key
    requests.py    GET, PUT, POST and DELETE
    listing.py     the listings of objects and of versions
    restore.py     adds a version again
    sharing.py     keeps a body while restored versions share it
    history.py     finds the version that each key had at a time

The functions of this package raise OperationRefused, and BadRequest for an invalid version id.
"""
