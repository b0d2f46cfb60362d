"""The command `objstore replicate`."""
