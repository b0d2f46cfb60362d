"""Keeps the bodies of objects in the policies of their storage classes. See doc/decisions/0067-storage-classes.md.

reading.py   follows a stub to its body
bodies.py    stores and deletes bodies
uploads.py   turns a PUT with a storage class into a body and a stub

proxy/mover/transition.py does the same for an object that exists.
"""
