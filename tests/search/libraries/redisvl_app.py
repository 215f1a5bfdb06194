"""RedisVL's indexes, queries, semantic cache, message history and router, at the address in the first argument."""
# pylint: disable=import-error  # it runs in the Python that deps/peers installs
import struct
import sys

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import AggregateHybridQuery, CountQuery, FilterQuery, HybridQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.utils.vectorize import CustomVectorizer

URL = sys.argv[1]
WORDS = ["apple", "bread", "cheese", "dates"]


def embed(text, **_):
    return [1.0 if word in text else 0.01 for word in WORDS]


def use_index(storage, algorithm):
    fields = [{"name": name, "type": kind} for name, kind in {"title": "text", "shop": "tag", "price": "numeric", "place": "geo"}.items()]
    fields.append({"name": "vector", "type": "vector", "attrs": {"dims": 4, "algorithm": algorithm, "distance_metric": "cosine"}})
    created = SearchIndex.from_dict({"index": {"name": "food", "prefix": "food", "storage_type": storage}, "fields": fields}, redis_url=URL)
    created.create(overwrite=True)
    created.load([{"title": "fresh " + word, "shop": "shop-%d" % (n % 2), "price": n, "place": "%d,50" % n,
                   "vector": embed(word) if storage == "json" else struct.pack("<4f", *embed(word))} for n, word in enumerate(WORDS)])
    index = SearchIndex.from_existing("food", redis_url=URL)
    assert index.schema.fields["vector"].attrs.dims == 4 and index.listall() == ["food"]

    def prices(query):
        return [int(row["price"]) for row in index.query(query)]

    shown = {"return_fields": ["price"]}
    assert prices(VectorQuery(embed("bread cheese"), "vector", filter_expression=Tag("shop") == "shop-1", **shown)) == [1, 3]
    assert prices(VectorRangeQuery(embed("dates"), "vector", distance_threshold=0.1, **shown)) == [3]
    assert prices(FilterQuery((Num("price") != 1) & (Geo("place") == GeoRadius(1, 50, 80, "km")), sort_by="price", **shown)) == [0, 2]
    assert prices(TextQuery("fresh cheese", "title", stopwords=None, **shown))[0] == 2
    assert index.query(CountQuery(Text("title") % "br*")) == 1
    for hybrid in (AggregateHybridQuery, HybridQuery):
        assert prices(hybrid("cheese", "title", embed("bread cheese"), "vector", stopwords=None, **shown))[:2] == [2, 1]
    assert [len(page) for page in index.paginate(FilterQuery(), page_size=3)] == [3, 1]
    assert [len(rows) for rows in index.batch_query([FilterQuery(Num("price") < n) for n in range(3)])] == [0, 1, 2]
    assert index.clear() == 4
    index.delete()
    assert not index.exists()


def use_extensions():
    common = {"vectorizer": CustomVectorizer(embed), "redis_url": URL}
    SemanticCache("answers", ttl=60, **common).store("price of bread?", "2")
    cache = SemanticCache("answers", **common)  # compares its schema with the existing index
    assert [hit["response"] for hit in cache.check("what does bread cost?")] == ["2"] and not cache.check("and cheese?")

    history = SemanticMessageHistory("chat", **common)
    for word in WORDS:
        history.add_message({"role": "user", "content": "I like " + word})
    assert history.get_relevant("cheese", as_text=True) == ["I like cheese"]
    assert history.get_recent(top_k=1, as_text=True) == ["I like dates"]

    routes = [Route(name="fruit", references=["apple", "dates"]), Route(name="bakery", references=["bread"])]
    router = SemanticRouter("topics", routes, **common)
    assert [router(text).name for text in ("ripe dates", "rye bread", "cheese")] == ["fruit", "bakery", None]


use_index("hash", "flat")
use_index("json", "hnsw")
use_extensions()
