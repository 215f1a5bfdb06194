"""FT.TAGVALS and FT.SPELLCHECK, on one server and across shards."""
import pytest

from lib.resp import TextConnection
from lib.shards import start_shards


@pytest.fixture(name="run", params=["server", "shards"])
def run_fixture(sandbox, shards, request):
    node = sandbox.server() if request.param == "server" else start_shards(sandbox, shards).proxy
    run = TextConnection(node.host, node.port, 2).run
    run("FT.CREATE", "i", "SCHEMA", "title", "TEXT", "body", "TEXT", "tags", "TAG", "INDEXEMPTY")
    for key, title, body, tags in [("a", "hello", "world", "Red, green"), ("b", "help", "hello", "red,"), ("c", "held", "", "blue"),
                                   ("secret", "helm", "hello", "hidden,red")]:
        run("HSET", key, "title", title, "body", body, "tags", tags)
    return run


def corrections(run, *words):
    return {term: [(text, float(score)) for score, text in found] for _, term, found in run("FT.SPELLCHECK", "i", *words)}


def test_tags_and_corrections(run):
    assert run("FT.TAGVALS", "i", "tags") == ["", "blue", "green", "hidden", "red"]
    assert corrections(run, "the Helo world -zzz wor* @tags:{rad}") == {
        "helo": [("hello", 0.75), ("held", 0.25), ("helm", 0.25), ("help", 0.25)], "zzz": []}
    assert corrections(run, "@body:helo", "DIALECT", 2) == {"helo": [("hello", 0.5)]}
    assert corrections(run, "wrold", "DISTANCE", 2) == {"wrold": [("world", 0.25)]}
    run("FT.DICTADD", "d", "Word", "world")
    assert corrections(run, "worl", "TERMS", "INCLUDE", "d") == {"worl": [("world", 0.25), ("Word", 0)]}
    assert not corrections(run, "word", "TERMS", "EXCLUDE", "d")

    for error, words in {"Unknown Index name": "TAGVALS x tags", "No such field": "TAGVALS i x", "Not a tag": "TAGVALS i body",
                         "bad distance": "SPELLCHECK i x DISTANCE 5", "Dict does not exist": "SPELLCHECK i x TERMS INCLUDE none",
                         "bad format": "SPELLCHECK i x TERMS ALL d", "`FAST`": "SPELLCHECK i x FAST", "Syntax": "SPELLCHECK i ("}.items():
        assert error in run(*("FT." + words).split())

    run("DEL", "c", "secret")
    run("HELLO", 3)
    assert sorted(run("FT.TAGVALS", "i", "tags")) == ["", "green", "red"]
    assert run("FT.SPELLCHECK", "i", "held") == {"results": {"held": [{"help": "0.5"}]}}


@pytest.mark.parametrize("run", ["server"], indirect=True)
def test_a_user_sees_only_the_terms_of_readable_keys(run):
    run("EVAL", "for i = 1, 1019 do redis.call('HSET', 'secret' .. i, 'body', 'hello', 'tags', 'late,t' .. i) end", 0)
    run("HSET", "z", "body", "hello", "tags", "late")
    run("ACL", "SETUSER", "reader", "on", "nopass", "~?", "+@all")
    run("AUTH", "reader", "any")
    assert run("FT.TAGVALS", "i", "tags") == ["", "blue", "green", "late", "red"]
    [statistics] = run("_FT.PARTIAL", "long", "", "FT.SEARCH", "i", "he*")
    assert "helm" not in statistics
    assert corrections(run, "helm hallo") == {"helm": [("held", 1 / 1024), ("help", 1 / 1024)], "hallo": [("hello", 3 / 1024)]}


@pytest.mark.parametrize("run", ["server"], indirect=True)
def test_a_user_with_some_databases_finds_their_keys(run):
    run("ACL", "SETUSER", "all", "on", "nopass", "db=0", "~*", "+@all")
    run("ACL", "SETUSER", "some", "on", "nopass", "db=0", "~a", "+@all", "(db=1 ~* +@all)")
    for user, count, tags in (("all", 4, ["", "blue", "green", "hidden", "red"]), ("some", 1, ["green", "red"])):
        run("AUTH", user, "any")
        assert run("FT.SEARCH", "i", "*", "LIMIT", 0, 0) == [count]
        assert run("FT.TAGVALS", "i", "tags") == tags


@pytest.mark.parametrize("run", ["server"], indirect=True)
def test_a_profile_needs_all_keys_of_the_index(run):
    run("FT.CREATE", "own", "PREFIX", 1, "a", "SCHEMA", "title", "TEXT")
    run("ACL", "SETUSER", "reader", "on", "nopass", "%R~a*", "+@all")
    run("AUTH", "reader", "any")
    assert "hello" in str(run("FT.PROFILE", "own", "SEARCH", "QUERY", "he*", "NOCONTENT"))
    assert run("FT.PROFILE", "i", "SEARCH", "QUERY", "he*").startswith("NOPERM")


@pytest.mark.parametrize("run", ["server"], indirect=True)
def test_scores_and_limits_tell_nothing_about_the_words_of_other_keys(run):
    run("ACL", "SETUSER", "reader", "on", "nopass", "~?", "+@all")
    run("CONFIG", "SET", "search-max-prefix-expansions", 3)
    seen = []
    for words in ("hello helmet", "other words"):
        run("AUTH", "default", "any")
        run("EVAL", "for i = 1, 3000 do redis.call('HSET', 'secret' .. i, 'body', ARGV[1]) end", 0, words)
        run("AUTH", "reader", "any")
        seen.append([run(*head, "FT.SEARCH", "i", query, "WITHSCORES", "NOCONTENT")
                     for head in ((), ("_FT.PARTIAL", "long", "")) for query in ("hello", "helmet", "he*")])
    assert seen[0] == seen[1] and [reply[0] for reply in seen[0][:3]] == [2, 0, 3]
