"""The HTTP/1.1 server. The listener accepts connections, each connection runs one exchange after another, and each
exchange calls the WSGI application.
"""
