"""Brings data from elsewhere into the present format: the upgrade of a store, and imports from other stores."""
