"""Pure values and rules. This package uses only the standard library, and no clock or I/O."""
