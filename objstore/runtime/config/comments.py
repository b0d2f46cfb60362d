"""Comments after the values of ini files.

A `#` or `;` at the beginning of a value or after white space begins a comment. A secret is the exception, because it
may contain anything, and a store whose hash secrets were read differently would find none of its objects.
"""

import re

_COMMENT = re.compile(r"(?m)(?:^|[ \t]+)[#;].*")
_COMMENT_IN_GROUPS = re.compile(r"(?m)(?:^|[ \t]+)[#;].*|[#;](?:[ \t].*)?$")
"""Every word of a user's line can grant a right, so `.admin; was .reseller_admin` has a comment too."""
_MARK_AFTER_WORD = re.compile(r"[#;]\s")
_FREE_TEXTS = ("log_msg_template", "cross_domain_policy")
_is_only_comment = re.compile(r"[#;](\s|\Z)").match
_is_user = re.compile(r"user(64)?_.+_.").match
_is_free_text_secret = re.compile(
    r"(?!owner_key\Z|.*root_secret)(.*_)?(password|secret|salt|token|key2?)\Z", re.IGNORECASE
).match


def without_comment(key: str, value: str) -> str:
    """Returns the value of a key, given the text after its `=`."""
    if "#" not in value and ";" not in value or key.startswith("swift_hash_path_"):
        return value
    if _is_only_comment(value):
        return _COMMENT.sub("", value)
    if _is_user(key):
        return _after_words(1, _COMMENT_IN_GROUPS, value)
    if key.startswith("access_key_"):
        return _after_words(2, _COMMENT, value)
    return value if _is_free_text_secret(key) else _COMMENT.sub("", value)


def has_comment(key: str, value: str) -> bool:
    """Returns whether a value cannot be stored in an ini file, because a part of it would be read as a comment."""
    return without_comment(key, value) != value


def may_have_comment(key: str, value: str) -> bool:
    """Returns whether the value of one of our settings has a mark that only lacks the space before a comment."""
    is_free_text = key.startswith("swift_hash_path_") or key in _FREE_TEXTS or _is_free_text_secret(key)
    return not is_free_text and _MARK_AFTER_WORD.search(value) is not None


def _after_words(count: int, comment: re.Pattern[str], value: str) -> str:
    """Removes the comments that follow the first words, of which the last is a secret."""
    words = re.match(rf"(?:\s*(?![#;](?:\s|\Z))\S+){{0,{count}}}+", value)
    assert words is not None
    return words[0] + comment.sub("", value[words.end() :])
