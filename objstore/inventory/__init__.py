"""The side of `objstore check` in the storage servers (wire/check.py). The part for objects is object/check.py."""
