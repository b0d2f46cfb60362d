"""The object expirer, which deletes objects whose X-Delete-At has passed."""
