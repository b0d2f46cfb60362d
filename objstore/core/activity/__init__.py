"""The record of a finished request or command, and its formats. The audit log, traces and usage are built on it."""
