"""Linux interfaces that the standard library does not cover: system calls, /proc, the kernel log and clock status."""
