from objstore.core.memo import NAMES_MAX, by_name


def test_a_result_is_computed_once_until_too_many_names_have_been_seen():
    calls = []
    upper = by_name(lambda name: calls.append(name) or name.upper())
    assert [upper("a"), upper("a"), calls] == ["A", "A", ["a"]]
    for number in range(NAMES_MAX):
        upper(str(number))
    assert (upper("a"), calls.count("a")) == ("A", 2)
