"""Ring files: the gzip container, format versions 1 and 2, and the validation of what they contain."""
