"""The side of `objstore check` in the storage servers (core/wire/check.py). The part for objects is object/check.py."""
