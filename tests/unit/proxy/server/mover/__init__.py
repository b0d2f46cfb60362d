"""The pure rules of moves between policies."""
