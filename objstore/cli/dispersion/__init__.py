"""The dispersion tools, which create sample containers and objects and report how many of their replicas are in
place.
"""
