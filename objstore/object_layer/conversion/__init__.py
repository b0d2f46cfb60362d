"""Converts a bucket between the two formats of versions while clients use it. See doc/formats/entries.md.

    steps.py       advances the record (core/format_conversion.py), and ends the conversion
    windows.py     lists the keys of a window
    forms.py       stores, verifies and removes one form of a version
    to_native.py   converts the keys of a window to the native format
    to_swift.py    converts them to Swift's format
    requests.py    serves the bucket's clients meanwhile

Every step can be repeated, by any proxy. The functions of this package raise OperationRefused.
"""
