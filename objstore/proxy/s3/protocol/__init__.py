"""The formats of the S3 API and their translation to and from the Swift API: names, queries, XML, errors, headers,
checksums and tags.
"""
