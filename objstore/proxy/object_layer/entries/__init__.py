"""The versions of a bucket. See doc/formats/entries.md.

The proxy orders, reads and removes the entries of a key (proxy/server/entries/). This package gives a client's request
the name of an entry, and gives the response the form of its API.

    key.py         the entries of one key
    requests.py    GET, PUT, POST and DELETE
    listing.py     the listings of objects and of versions
    restore.py     adds a version again
    sharing.py     keeps a body while restored versions share it
    history.py     finds the version that each key had at a time

S3's rules differ from those of the Swift API in three ways:

- An object that was written without versioning has the id `null`, and keeps that id when it is replaced or deleted.
- DELETE also leaves a delete marker while versioning is suspended. That marker becomes the null version.
- When the current version or the marker that hides the object is deleted, the previous version becomes current.

The functions of this package raise OperationRefused, and BadRequest for an invalid version id.
"""
