"""Groups of options and variables of `objstore up` and `objstore init`, each with the code that applies it."""
