"""The command `objstore import`."""
