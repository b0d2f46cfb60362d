"""The objects that are files: everything that knows their paths and formats. See doc/formats/objects.md."""
