"""The object reconstructor."""
