"""Access to drives: file system calls, the threads and the circuit breaker of each drive, and free space."""
