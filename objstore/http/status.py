"""HTTP status codes and reason phrases. Other code uses HTTPStatus or the four constants here instead of numbers."""


class HTTPStatus:
    """The codes in use, named as in the standard library's enum.

    They are plain numbers, because each access to an enum member costs a call and a request makes a dozen of them.
    """

    CONTINUE = 100
    SWITCHING_PROTOCOLS = 101
    OK = 200
    CREATED = 201
    ACCEPTED = 202
    NO_CONTENT = 204
    PARTIAL_CONTENT = 206
    MULTIPLE_CHOICES = 300
    MOVED_PERMANENTLY = 301
    FOUND = 302
    SEE_OTHER = 303
    NOT_MODIFIED = 304
    TEMPORARY_REDIRECT = 307
    BAD_REQUEST = 400
    UNAUTHORIZED = 401
    FORBIDDEN = 403
    NOT_FOUND = 404
    METHOD_NOT_ALLOWED = 405
    NOT_ACCEPTABLE = 406
    REQUEST_TIMEOUT = 408
    CONFLICT = 409
    GONE = 410
    LENGTH_REQUIRED = 411
    PRECONDITION_FAILED = 412
    REQUEST_ENTITY_TOO_LARGE = 413
    REQUEST_URI_TOO_LONG = 414
    REQUESTED_RANGE_NOT_SATISFIABLE = 416
    EXPECTATION_FAILED = 417
    UNPROCESSABLE_ENTITY = 422
    UPGRADE_REQUIRED = 426
    TOO_MANY_REQUESTS = 429
    REQUEST_HEADER_FIELDS_TOO_LARGE = 431
    INTERNAL_SERVER_ERROR = 500
    NOT_IMPLEMENTED = 501
    BAD_GATEWAY = 502
    SERVICE_UNAVAILABLE = 503
    GATEWAY_TIMEOUT = 504
    HTTP_VERSION_NOT_SUPPORTED = 505
    INSUFFICIENT_STORAGE = 507


BLACKLISTED = 497
"""The proxy's rate limiter blocks this account entirely."""

RATE_LIMITED = 498
"""The account or container has exceeded its rate limit at the proxy."""

SLOW_DOWN_LINE = "503 Slow Down"
"""The status line, as AWS sends it, of a request above the limit of a user or a bucket."""

CLIENT_CLOSED_REQUEST = 499
"""The client disconnected before its request was complete."""

TOO_MANY_BACKEND_REQUESTS = 529
"""The drive has exceeded its rate limit at a storage server."""

# The phrases are spelled out because those of the standard library change between Python versions (413, 414, 416 and
# 422 did in 3.13), and the recorded clients and servers expect these.
_REASONS = {
    100: "Continue",
    101: "Switching Protocols",
    102: "Processing",
    103: "Early Hints",
    200: "OK",
    201: "Created",
    202: "Accepted",
    203: "Non-Authoritative Information",
    204: "No Content",
    205: "Reset Content",
    206: "Partial Content",
    207: "Multi-Status",
    208: "Already Reported",
    226: "IM Used",
    300: "Multiple Choices",
    301: "Moved Permanently",
    302: "Found",
    303: "See Other",
    304: "Not Modified",
    305: "Use Proxy",
    307: "Temporary Redirect",
    308: "Permanent Redirect",
    400: "Bad Request",
    401: "Unauthorized",
    402: "Payment Required",
    403: "Forbidden",
    404: "Not Found",
    405: "Method Not Allowed",
    406: "Not Acceptable",
    407: "Proxy Authentication Required",
    408: "Request Timeout",
    409: "Conflict",
    410: "Gone",
    411: "Length Required",
    412: "Precondition Failed",
    413: "Request Entity Too Large",
    414: "Request-URI Too Long",
    415: "Unsupported Media Type",
    416: "Requested Range Not Satisfiable",
    417: "Expectation Failed",
    418: "I'm a Teapot",
    421: "Misdirected Request",
    422: "Unprocessable Entity",
    423: "Locked",
    424: "Failed Dependency",
    425: "Too Early",
    426: "Upgrade Required",
    428: "Precondition Required",
    429: "Too Many Requests",
    431: "Request Header Fields Too Large",
    451: "Unavailable For Legal Reasons",
    497: "Blacklisted",
    498: "Rate Limited",
    499: "Client Disconnect",
    500: "Internal Server Error",
    501: "Not Implemented",
    502: "Bad Gateway",
    503: "Service Unavailable",
    504: "Gateway Timeout",
    505: "HTTP Version Not Supported",
    506: "Variant Also Negotiates",
    507: "Insufficient Storage",
    508: "Loop Detected",
    510: "Not Extended",
    511: "Network Authentication Required",
    529: "Too Many Backend Requests",
}
KNOWN = tuple(_REASONS)
"""Every code that has a reason phrase."""
_LINES = {code: f"{code} {reason}" for code, reason in _REASONS.items()}


def reason(code: int) -> str:
    """Returns the reason phrase, such as 'Not Found'."""
    return _REASONS.get(code) or "Unknown"


def status_line(code: int) -> str:
    """Returns the status for WSGI's start_response, such as '404 Not Found'."""
    return _LINES.get(code) or f"{code} Unknown"


def error_name(code: int) -> str:
    """Returns the reason phrase of an error status without its spaces, or "" for another status."""
    return status_line(code)[4:].replace(" ", "") if code >= 400 else ""


def is_success(code: int) -> bool:
    return 200 <= code < 300
