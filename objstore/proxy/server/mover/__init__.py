"""Starts and carries out the move of a bucket to another storage policy. server/moves/ serves its clients meanwhile.

api.py          shows and starts a move for an operator
plan.py         decides whether a move can start, with the estimate of space.py
conversion.py   copies, verifies and retires one object
transition.py   moves the body of one object to a storage class, and finds bodies without a stub
stored_name.py  has the steps that both share
service.py      offers them to the container-mover, the reconciler and the lifecycle daemon
"""
