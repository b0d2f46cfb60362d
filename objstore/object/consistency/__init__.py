"""The object server's part of strong consistency: late and aborted writes. The package consistency explains the
protocol.
"""
