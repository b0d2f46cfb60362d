"""The container-reconciler daemon, which moves objects that were written with the wrong storage policy."""
