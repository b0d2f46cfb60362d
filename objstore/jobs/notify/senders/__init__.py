"""The clients of the kinds of target. A client library is imported only when a target of its kind is used."""
