"""The keys of a bucket whose versions are entries (core/entries.py). See doc/decisions/0074-version-entries.md.

    reads.py       reads the latest entry of a key
    survey.py      finds it if the drives disagree
    promises.py    obtains and resolves the promises of a key

handlers/key_writes.py turns a request for a key into one for an entry, and handlers/entry_additions.py orders a new
entry after all others. An entry is an ordinary object, so everything below these modules is the path of a plain object.
"""
