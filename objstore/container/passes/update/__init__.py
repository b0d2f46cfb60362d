"""The container-updater daemon, which reports container counts that the accounts have not acknowledged."""
