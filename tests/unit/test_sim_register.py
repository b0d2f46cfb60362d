"""tests/sim/register.py on small linearizable and non-linearizable histories, compared with trying all orders."""

import random

import pytest

from tests.sim.register import (
    ABSENT,
    ANYTHING,
    NEVER,
    PRESENT,
    Access,
    Effect,
    Need,
    contradiction,
    exactly,
    first_unexplained,
    is_explained,
)


def put(tag, sent, answered, need=ANYTHING, content=None):
    return Access(sent, answered, need, Effect.PUT, content or tag, tag)


def post(tag, sent, answered, need=PRESENT):
    return Access(sent, answered, need, Effect.TAG, tag=tag)


def delete(sent, answered):
    return Access(sent, answered, effect=Effect.DELETE)


def look(found, sent, answered):
    """found: "" for nothing, "a" for what put("a") left, "a+m" after post("m")."""
    content, _, tag = found.partition("+")
    return Access(sent, answered, exactly(content, tag or content) if found else ABSENT)


NOT_THERE = Need(contents=frozenset({"a"}), is_other=True)
EXPLAINED = {
    "nothing": [],
    "never written": [look("", 0, 1)],
    "written": [put("a", 0, 1), look("a", 2, 3)],
    "during a write, old": [put("a", 0, 9), look("", 2, 3)],
    "during a write, new": [put("a", 0, 9), look("a", 2, 3)],
    "two at once, one stays": [put("a", 0, 3), put("b", 1, 4), look("a", 5, 6), look("a", 7, 8)],
    "two at once, both seen": [put("a", 0, 9), put("b", 0, 9), look("a", 1, 2), look("b", 3, 4)],
    "unanswered, shows late": [put("a", 0, NEVER), look("", 1, 2), look("a", 8, 9)],
    "unanswered, never shows": [put("a", 0, 1), put("b", 2, NEVER), look("a", 3, 4), look("a", 8, 9)],
    "unanswered, shows over a later one": [put("a", 0, NEVER), put("b", 2, 3), look("b", 4, 5), look("a", 6, 7)],
    "deleted": [put("a", 0, 1), delete(2, 3), look("", 4, 5)],
    "deletion unanswered": [put("a", 0, 1), delete(2, NEVER), look("a", 4, 5), look("", 6, 7)],
    "tagged": [put("a", 0, 1), post("m", 2, 3), look("a+m", 4, 5)],
    "tagged without an answer": [put("a", 0, 1), post("m", 2, NEVER), look("a", 4, 5), look("a+m", 6, 7)],
    "put over a tag": [put("a", 0, 1), post("m", 2, 3), put("b", 4, 5), look("b", 6, 7)],
    "only one creates": [put("a", 0, 9, ABSENT), Access(0, 9, PRESENT), look("a", 10, 11)],
    "what nobody answered for explains a refusal": [put("a", 0, NEVER), Access(1, 2, PRESENT)],
    "two creators, a deletion between them": [put("a", 0, 9, ABSENT), delete(1, 8), put("b", 0, 9, ABSENT)],
    "content is another": [put("a", 0, 1), put("b", 2, 3, Need(False, frozenset({"a"}))), Access(4, 5, NOT_THERE)],
    "the same content again": [put("a", 0, 1), put("b", 2, 3), put("c", 4, 5, content="a"), look("a+c", 6, 7)],
}
UNEXPLAINED = {
    "content of nobody": ([look("a", 0, 1)], [0]),
    "read before it was sent": ([look("a", 0, 1), put("a", 2, 3)], [0]),
    "lost": ([put("a", 0, 1), look("", 2, 3)], [0, 1]),
    "old": ([put("a", 0, 1), put("b", 2, 3), look("a", 4, 5)], [0, 1, 2]),
    "back after its deletion": ([put("a", 0, 1), delete(2, 3), look("", 4, 5), look("a", 6, 7)], [0, 1, 3]),
    "seen, then not": ([put("a", 0, 9), look("a", 1, 2), look("", 3, 4)], [1, 2]),
    "there and back": (
        [put("a", 0, 9), put("b", 0, 9), look("a", 1, 2), look("b", 3, 4), look("a", 5, 6)],
        [2, 3, 4],
    ),
    "unanswered, shows twice": (
        [put("a", 0, NEVER), look("a", 1, 2), delete(3, 4), look("a", 5, 6)],
        [1, 2, 3],
    ),
    "mixed": ([put("a", 0, 1), put("b", 2, 3), look("a+b", 4, 5)], [2]),
    "tag lost": ([put("a", 0, 1), post("m", 2, 3), look("a", 4, 5)], [1, 2]),
    "tagged while absent": ([put("a", 0, 1), delete(2, 3), post("m", 4, 5)], [0, 1, 2]),
    "two creators": ([put("a", 0, 9, ABSENT), put("b", 0, 9, ABSENT)], [0, 1]),
    "refused, and nothing there": ([delete(0, 1), Access(2, 3, PRESENT)], [1]),
    "compared with what was gone": (
        [put("a", 0, 1), put("b", 2, 3), put("c", 4, 5, Need(False, frozenset({"a"})))],
        [0, 1, 2],
    ),
}


@pytest.mark.parametrize("accesses", EXPLAINED.values(), ids=EXPLAINED)
def test_an_order_explains(accesses):
    assert is_explained(accesses)
    assert is_explained_by_trying(accesses)
    assert first_unexplained(accesses) is None


@pytest.mark.parametrize(("accesses", "core"), UNEXPLAINED.values(), ids=UNEXPLAINED)
def test_no_order_explains_and_the_few_that_exclude_each_other_are_named(accesses, core):
    assert not is_explained_by_trying(accesses)
    assert not is_explained(accesses)
    assert sorted(accesses.index(each) for each in contradiction(accesses)) == core


def test_the_first_wrong_answer_is_found_whatever_comes_after_it():
    fine = [put("a", 0, 1), look("a", 2, 3), put("b", 4, 5)]
    later = [look("b", 7, 8), delete(9, 10), look("b", 11, 12)]
    assert first_unexplained([*fine, *later, look("a", 6, 6.5)]) == look("a", 6, 6.5)


def test_histories_of_a_register_are_explained_and_wrong_answers_found():
    """With one answer changed, what is found is what trying all orders finds."""
    chance = random.Random(14)
    found = 0
    for _ in range(1000):
        accesses = history_of_a_register(chance, chance.randint(2, 6))
        assert is_explained(accesses), accesses
        looks = [index for index, each in enumerate(accesses) if each.effect is None and each.answered < NEVER]
        if looks:
            index = chance.choice(looks)
            accesses[index] = Access(accesses[index].sent, accesses[index].answered, some_need(chance, accesses))
        expected = is_explained_by_trying(accesses)
        assert is_explained(accesses) is expected, accesses
        found += not expected
    assert found > 150


def test_a_long_history_of_many_at_once_is_soon_decided():
    chance = random.Random(1)
    accesses = history_of_a_register(chance, 300, at_once=8)
    assert is_explained(accesses)
    accesses.append(look("nobody's", 301, 302))
    assert first_unexplained(accesses) == accesses[-1]


def history_of_a_register(chance, count, at_once=4):
    """Accesses in the order of their moments, each with a request before it, and an answer after it, or none."""
    state, found = None, []
    for number in range(count):
        sent = number - chance.uniform(0, at_once / 2)
        answered = number + chance.uniform(0, at_once / 2) if chance.random() < 0.85 else NEVER
        access = some_access(chance, str(number), sent, answered, state)
        has_happened = answered < NEVER or chance.random() < 0.5
        if has_happened and access.need.allows(state):
            state = access.after(state)
        found.append(access)
    return found


def some_access(chance, name, sent, answered, state):
    """One that finds this state."""
    is_there = PRESENT if state else ABSENT
    kind = chance.choice(("put", "put", "delete", "post", "create", "look", "look", "look", "check"))
    if kind == "put":
        return put(name, sent, answered, content=chance.choice((name, "x")))
    if kind == "delete":
        return delete(sent, answered)
    if kind == "post" and state:
        return post(name, sent, answered)
    if kind == "create" and not state:
        return put(name, sent, answered, ABSENT)
    if kind == "check":
        return Access(sent, answered, is_there)
    return Access(sent, answered, exactly(*state) if state else ABSENT)


def some_need(chance, accesses):
    puts = [each for each in accesses if each.effect is Effect.PUT]
    tags = [each.tag for each in accesses if each.effect in (Effect.PUT, Effect.TAG)]
    if not puts or chance.random() < 0.3:
        return chance.choice((ABSENT, PRESENT))
    chosen = chance.choice(puts)
    return exactly(chosen.content, chance.choice((chosen.tag, chance.choice(tags))))


def is_explained_by_trying(accesses, state=None):
    """By all orders there are."""
    if all(each.answered == NEVER for each in accesses):
        return True
    due = min(each.answered for each in accesses)
    for index, access in enumerate(accesses):
        rest = accesses[:index] + accesses[index + 1 :]
        if access.sent <= due and access.need.allows(state) and is_explained_by_trying(rest, access.after(state)):
            return True
    return False
