"""Static large objects: manifests of segments that read as a single object. See doc/formats/objects.md."""
