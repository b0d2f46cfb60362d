"""Code that static and dynamic large objects share: it joins pieces of stored objects into one response body."""
