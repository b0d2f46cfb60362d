"""Starts and carries out the move of a bucket to another storage policy. proxy/moves/ serves its clients meanwhile.

api.py          shows and starts a move for an operator
plan.py         decides whether a move can start, with the estimate of space.py
conversion.py   copies, verifies and retires one object
service.py      offers that to the container-mover and the reconciler
"""
