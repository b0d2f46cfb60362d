"""Keeps the import paths, names and calls of earlier releases working for ini files, plug-ins and scripts.

moved_names.py and changed_calls.py are the tables, and importer.py applies them. The modules retired*.py have the
definitions that nothing replaced, and convert the arguments of calls whose parameters have changed. They are imported
only when a program uses an old name, which the product itself never does.
"""
