"""The account reaper (accounts.py) and the upload reaper (uploads.py). Both visit the accounts on a node's drives."""
