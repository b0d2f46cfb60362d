"""Keeps the import paths and names of earlier releases working, because ini files, plug-ins and scripts use them.

moved_names.py is the table, importer.py applies it, and retired.py has the few definitions that nothing replaced.
retired_arguments.py converts the arguments of calls whose parameters have changed.
The product itself never uses an old name.
"""
