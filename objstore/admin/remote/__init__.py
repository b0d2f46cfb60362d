"""Administration of a remote cluster through its console's API, with the same interfaces as for a local directory."""
