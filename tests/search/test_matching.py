"""Real text, parameters, hybrid scores and selectors, on one server and across shards."""
import pytest

from lib.optional import CHINESE, needs
from lib.resp import TextConnection
from lib.shards import start_shards


@pytest.fixture(name="run", params=["server", "shards"])
def run_fixture(sandbox, shards, request):
    node = sandbox.server() if request.param == "server" else start_shards(sandbox, shards).proxy
    run = TextConnection(node.host, node.port, 2).run
    run(*"FT.CREATE i STOPWORDS 2 daß don’t SCHEMA t TEXT g TAG v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2".split())
    return run


def find(run, query, parameter=""):
    return sorted(run("FT.SEARCH", "i", query, "NOCONTENT", "PARAMS", 2, "p", parameter, "DIALECT", 2)[1:])


def test_what_matches(run):
    run("HSET", "a", "t", "one\ntwo\u00a0“Straße” l’été οδος don’t O’Brien…五，六。", "g", "Maß,it’s", "v", "AAAA")
    run("FT.SYNUPDATE", "i", "ways", "Straße", "Fußweg", "Rue’s")
    run("FT.SYNUPDATE", "i", "names", "O’Brien", "ob")
    for query in ("two", '"one two"', "one\u3000two", "«STRASSE»", "DASS one", "ΟΔΟΣ", "FUSSWEG", "fußweg", "straß*", "l’ét*", "*ne…tw*",
                  "%l’étè%", "$p", "@g:{MASS}", "@g:{it’s}", "brien", "‘O’B*", "$p*", "ob", "rue’s", "don’t one", '"οδος don’t O’Brien"', "六",
                  "w'Stra?e'", "%Straze%", "%twß%", "@g:{w'ma?'}"):
        assert find(run, query, "L’ÉTÉ") == ["a"], query
    assert find(run, "onetwo | -l’été | ” | @g:{it} | don | don’t | O’T* | %Strazo%") == []
    assert "<b>Brien</b>" in run("FT.SEARCH", "i", "ob", "HIGHLIGHT", "RETURN", 1, "t")[2][1]
    shown = run("FT.TAGVALS", "i", "g")
    for _, word, [(_, correction)] in run("FT.SPELLCHECK", "i", "Straze @t:οδας"):
        shown += word, correction
    assert " ".join(shown).encode("latin-1").decode() == "it’s maß straze straße οδας οδος"
    assert "“<b>Straße</b>”" in run("FT.SEARCH", "i", "strasse", "HIGHLIGHT", "RETURN", 1, "t")[2][1].encode("latin-1").decode()
    run("FT.SUGADD", "s", "οσμή", 1)
    assert run("FT.SUGGET", "s", "ος") == ["οσμή".encode().decode("latin-1")]

    plain, filtered = (run("FT.HYBRID", "i", "SEARCH", query, *"VSIM @v $v COMBINE LINEAR 4 ALPHA 1 BETA 1 PARAMS 2 v AAAA".split())[3]
                       for query in ("one", "one @g:{mass|it*}"))
    assert plain and plain == filtered

    tags = {tag: tag for tag in (r"C:\a\_b", r"C:\a_b", r"\\host\a", r"C:\a\.b", "a\\")} | {r"a\-b.c": "a-b.c", r"x\y\.z": r"x\y.z"}
    for tag in tags.values():
        run("HSET", tag, "g", tag)
    for parameter, tag in tags.items():
        assert find(run, "@g:{$p}", parameter) == find(run, "@g:{$p}", tag.replace("\\", "\\\\")) == [tag]


def test_tags_are_listed_in_the_order_of_their_spellings(run):
    tags = ["mast", "maß", "µm", "é"]
    for n in range(12):
        run("HSET", f"k{n}", "g", tags[n % 4], "t", tags[n % 4])
    run(*"ACL SETUSER reader on nopass ~k* +@all".split())
    for user in "default", "reader":
        run("AUTH", user, "any")
        assert [tag.encode("latin-1").decode() for tag in run("FT.TAGVALS", "i", "g")] == tags
    for n in range(12):
        run("HSET", f"k{n}", "g", "x")
    assert run("FT.TAGVALS", "i", "g") == ["x"]


def test_a_selector_opens_its_keys_only_if_it_allows_reading(run):
    run("HSET", "hr:1", "t", "x77123", "g", "77123")
    run("TS.ADD", "hr:2", 1, 77123, "LABELS", "a", "b")
    run("FT.ALIASADD", "idx:hr", "i")
    searches = ["FT.SEARCH idx:hr *", "FT.AGGREGATE i * LOAD * WITHCURSOR", "FT.TAGVALS i g", "FT.SPELLCHECK i x77124"]
    series = ["TS.MRANGE - + FILTER a=b", "TS.MGET FILTER a=b"]
    selectors = {"+del": [], "+json.get +ts.queryindex +ft.search|idx:other": [], "+hgetall": searches, "+ft.search|idx:hr": searches[:1],
                 "+ft.aggregate +ts.get": [searches[1], series[1]], "+ts.mrange": series[:1], "+@read": searches + series}
    for user, commands in enumerate(selectors):
        run("ACL", "SETUSER", user, "on", "nopass", "~shop:*", "+@all", f"({commands} ~*)")
    for user, (commands, wanted) in enumerate(selectors.items()):
        run("AUTH", user, "any")
        assert [query for query in searches + series if "77123" in repr(run(*query.split()))] == wanted, commands
    assert "NOPERM" in str(run("FT.DROPINDEX", "i", "DD"))


def test_a_cursor_keeps_to_the_selectors(run):
    for n in range(12):
        run("HSET", f"{('hr', 'shop')[n % 2]}:{n}", "g", n % 2)
    run("ACL", "SETUSER", "u", "on", "nopass", "(+ft.aggregate ~shop:*)", "(+ft.cursor ~*)")
    run("AUTH", "u", "any")
    (_, *rows), cursor = run(*"FT.AGGREGATE i * LOAD 1 @g WITHCURSOR COUNT 2".split())
    while cursor:
        (_, *more), cursor = run("FT.CURSOR", "READ", "i", cursor)
        rows += more
    assert rows == [["g", "1"]] * 6


def test_an_expander_adds_only_its_own_words(sandbox):
    run = sandbox.server("--save", "").connect().run
    run(*"FT.CREATE i SCHEMA t TEXT PHONETIC dm:en".split())
    run("FT.SYNUPDATE", "i", "g", "night", "dark")
    words = {"SBSTEM": [b"nights"], "SYNONYM": [b"dark"], "PHONETIC": [b"knight"], "DEFAULT": [b"dark", b"knight", b"nights"]}
    for word in words["DEFAULT"]:
        run("HSET", word, "t", word)
    assert {name: sorted(run("FT.SEARCH", "i", "night", "NOCONTENT", "EXPANDER", name)[1:]) for name in words} == words


@needs(CHINESE)
def test_a_document_can_be_read_while_the_dictionary_loads(sandbox):
    c = sandbox.server("--save", "").connect()
    for command in "FT.CREATE i LANGUAGE_FIELD l SCHEMA t TEXT", "MULTI", "HSET k l chinese t x", "FT.GET i k":
        c.run(*command.split())
    assert c.run("EXEC") == [2, [b"t", b"x"]]


TEXTS = ["Python 3.12", "Python 3 12", "rock n roll", "node js", *"""10.0.0.1 1.5e-7 2024-01-15 v1.2.3rc1 1.0.0 1.0.0-rc1 COVID-19 12-inch 3.5mm
    .75 75 12,000.50 +49 550e8400-e29b-41d4-a716-446655440000 wi-fi vitamin-c state-of-the-art café-crème node.js TCP/IP R&D rock'n'roll
    built-in 19-covid Go Go! C# C++ .net net network #net 12:30 50% ann@example.org""".split()]


@pytest.mark.parametrize("dialect", [1, 2, 3, 4])
def test_copied_text_finds_its_document_and_a_tag_only_itself(sandbox, dialect):
    server = sandbox.server("--save", "")
    run = TextConnection(server.host, server.port, 2).run
    run(*"FT.CREATE i SCHEMA t TEXT g TAG SEPARATOR ;".split())
    for n, text in enumerate(TEXTS):
        run("HSET", n, "t", f"first {text} next last", "g", text)

    def found(query, options="", may_refuse=False):
        parameters = ["PARAMS", 2, "p", text] if "$p" in query else []
        reply = run("FT.SEARCH", "i", query, *f"NOCONTENT LIMIT 0 99 DIALECT {dialect} {options}".split(), *parameters)
        return None if may_refuse and "Syntax error" in str(reply) else {TEXTS[int(n)] for n in reply[1:]}

    for text in TEXTS:
        assert text in found(f'"first {text} next"')
        for written in [text] if dialect == 1 else [text, "$p"]:
            for form in "%s", "%s*", "*%s", "@t:(%s)", "first %s next", "first %s* next", 'first "%s next" last':
                if '"$p' in form % written or form % written in ("*C#", "*C++"):  # *C is below search-min-prefix
                    continue
                may_refuse = set(written) & set(":%@") or "*" in form and written.strip(".+#!") != written
                for options in "", "SLOP 0", "SLOP 0 INORDER":
                    texts = found(form % written, options, may_refuse)
                    assert texts is None or text in texts, (form % written, text, options)
            assert not found(f"first {written} last", "SLOP 0 INORDER", True), text
            assert found("@g:{ %s }" % written, "", set(written) & set("-:%@")) in (None, {text})
            assert found("@g:{%s*}" % written, "", written == text) in (None, {tag for tag in TEXTS if tag.startswith(text)})
        if not set(text) & set(":%@"):
            assert run("FT.SPELLCHECK", "i", text, "DIALECT", dialect) == []
    for query in "node -fi", "node,-fi", "node\u3000-fi", "(node)-(fi)", "node-(fi)", 'node-"fi"', "node*-fi", "node-@g:{Go}":
        assert found(query) == {"node.js", "node js"}, query
    assert found("covid-19*") == {"COVID-19"} and found("to-be*") == set()
    assert found("3.1*") == {"Python 3.12", "Python 3 12"} and found("wi-f*") == found("*i-f*") == {"wi-fi"}
    joined, spaced = (run("FT.SEARCH", "i", query, "WITHSCORES", "DIALECT", dialect) for query in ("node.js*", "node js*"))
    assert joined == spaced
    assert found("covid -19") == found("wi -fi") == set()
    assert found("@g:{'Go' | node  js | .ne*}") == {"Go", "node js", ".net"}


@pytest.mark.parametrize("dialect", [1, 2])
def test_the_minimum_prefix_counts_emoji_and_digits_before_a_comma(sandbox, dialect):
    run = sandbox.server("--save", "").connect().run
    run(*"FT.CREATE i SCHEMA t TEXT".split())
    run("HSET", "k", "t", "🔥hot I❤️NY done✅ok 1,000 3,5mm")
    for queries, count in ("🔥h* I❤️N* done✅o* *e✅ok 1,0* 3,5* 1,000 3,5mm", 1), ("h* …h* 🔥x* 1,5* done,o*", 0):
        for query in queries.split():
            assert run("FT.SEARCH", "i", query, "DIALECT", dialect)[0] == count, query


def test_all_matches_of_a_path_are_highlighted(sandbox):
    run = sandbox.server("--save", "").connect().run
    run(*"FT.CREATE i ON JSON SCHEMA $.t[*] AS t TEXT $.t AS u TEXT".split())
    run("JSON.SET", "k", "$", r'{"t": ["red\nfox", null, "dog"]}')
    marked = rb'["red\n\"fox\"",null,"dog"]'
    assert run(*'FT.SEARCH i fox RETURN 2 t u HIGHLIGHT TAGS " " DIALECT 3'.split())[2][1::2] == [marked, b"[%s]" % marked]


def test_the_dotted_i_and_escaped_numbers(sandbox):
    server = sandbox.server("--save", "")
    run = TextConnection(server.host, server.port, 2).run
    run(*"FT.CREATE i SCHEMA t TEXT g TAG".split())
    run("HSET", "k", "t", "İzmir", "g", "İzmir")
    for query in "İzmir".lower(), "izmir":
        assert find(run, query) == find(run, f"@g:{{{query}}}") == ["k"]
    for key, text in dict(plain="3.14", escaped=r"3\.14", apart="14 or 3", negative=r"\-14").items():
        run("HSET", key, "t", text)
    assert find(run, "3.14") == find(run, "$p", "3.14") == ["escaped", "plain"]
    assert find(run, "-14") == find(run, "-14*") == ["negative"]
    assert find(run, "3 -14") == find(run, "1*") == find(run, "$p*", "#1") == []
    run("HSET", "cold", "t", "at -5 degrees")
    assert find(run, "$p", "-5") == ["cold"] and "negative" in find(run, "$p", "-14")
    assert find(run, r"3\.14") == ["escaped"] and {"escaped", "plain"} <= set(find(run, "3.14*"))


def test_return_keeps_the_digits_of_json_numbers(sandbox):
    run = sandbox.server("--save", "").connect().run
    run(*"FT.CREATE i ON JSON SCHEMA $.n AS n NUMERIC SORTABLE".split())
    for number, shown in (1700000000.123456, b"1700000000.123456"), (2.0, b"2"), (1e-7, b"1e-07"):
        run("JSON.SET", "k", "$", '{"n": %r}' % number)
        assert run(*"FT.SEARCH i * SORTBY n RETURN 2 n $.n".split())[2][1::2] == [shown] * 2


def test_highlights_ask_for_memory_as_they_grow(sandbox):
    server = sandbox.server("--save", "")
    run = TextConnection(server.host, server.port, 2).run
    run(*"FT.CREATE i SCHEMA t TEXT".split())
    run("HSET", "k", "t", ("fox " + "x " * 9) * 300 + "fox dog " + ("x " * 9 + "fox ") * 300)
    run("CONFIG", "SET", "maxmemory", 1, "working-memory", "1mb")
    for option in "HIGHLIGHT TAGS <", "SUMMARIZE FRAGS 999 SEPARATOR":
        assert "working memory" in str(run("FT.SEARCH", "i", "fox", *option.split(), ">" * 40_000))
    assert "fox dog" in run(*"FT.SEARCH i fox|dog SUMMARIZE FRAGS 1".split())[2][1]
