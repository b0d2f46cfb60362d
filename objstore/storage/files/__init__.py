"""The file engine: everything that knows the paths and file formats on a drive. See doc/formats/objects.md."""
