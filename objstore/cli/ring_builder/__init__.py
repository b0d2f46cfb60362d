"""The objstore-ring-builder command, which creates and edits rings by hand."""
