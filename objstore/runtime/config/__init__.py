"""Typed settings, parsed once from PasteDeploy ini files, with all problems collected in one report."""
