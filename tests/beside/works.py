"""The table of work: small applications with several clients. A work knows nothing of the condition or the target.

It keeps about `run.data_bytes` of data, and sends its main requests with `batch`. It checks only what the history does not show."""
import collections
import math
import time
from collections.abc import Callable
from functools import partial

from .clients import SECOND_PREFIX, Action, Client, Item, Run, together
from .history import UNKNOWN
from .known import Allowed
from .model import ADD_CROWD, COUNT, UNLOCK, leaders

HOUR_MS = 3_600_000
ATTEMPTS = 12  # of a loop that retries
PING_WAIT_S = 0.9  # a proxy lets PING wait a second for invalidations
PLAYERS = ("ada", "bob", "eve")


def stampede(run: Run, key: str, compute: Item, read: Item) -> None:
    """Each visitor computes the key if it is missing. The first visitor is just ahead of the others."""
    def follow(visitor: Client) -> None:
        if not visitor("EXISTS", key):
            run.repeats.append("computing a missing key")
            visitor.pipeline(compute)
        visitor.pipeline(read)

    first, *others = (run.client("visitor") for _ in range(7))
    for _ in range(3):
        first("DEL", key)
        first.batch(compute, read, meanwhile=lambda: together(*(partial(follow, visitor) for visitor in others)))


def sessions(run: Run) -> None:
    """Web servers read, replace and end sessions, while a job renews and exports all of them."""
    keys = [f"session:{i}" for i in range(200)]
    job, servers = run.client("job"), [run.client("web") for _ in range(3)]

    def login(key: str) -> tuple:
        return ("SET", key, run.value(run.data_bytes // len(keys)), "PX", HOUR_MS)

    def visit() -> list[Item]:
        key = run.rng.choice(keys[:4])
        return [("GET", key), run.rng.choice([login(key), ("PEXPIRE", key, HOUR_MS), ("DEL", key)]), ("HINCRBY", "visits", key, 1)]

    job.pipeline(*map(login, keys))
    renew, export = [("PEXPIRE", key, HOUR_MS) for key in keys], [("GET", key) for key in keys]
    for task in (renew, export, renew):
        together(partial(job.batch, *task, ("INCR", "jobs")), *(partial(server.batch, *visit()) for server in servers))


def cache(run: Run) -> None:
    """Results are cached under the text of their query. A deployment clears them with KEYS and DEL, beside readers and writers."""
    keys = [b"cache:" + run.value(3500) for _ in range(run.data_bytes // 4096)]
    admin, users = run.client("admin"), [run.client("user") for _ in range(2)]
    admin.pipeline([("SET", key, run.value()) for key in keys])

    def traffic() -> Action:
        return partial(together, *(partial(user.pipeline, ("GET", run.rng.choice(keys)), ("DEL", run.rng.choice(keys)),
                                           ("SET", b"cache:" + run.value(), run.value())) for user in users))

    found, _ = admin.batch(("KEYS", "cache:*"), ("INCR", "deployments"), meanwhile=traffic())
    admin.batch(("DEL", *(keys if found is UNKNOWN else found)), meanwhile=traffic())
    stampede(run, "cache:home", ("SET", "cache:home", run.value(run.data_bytes // 64)), ("GET", "cache:home"))


def create_boards(client: Client, boards: list[str]) -> None:
    client("EVAL", ADD_CROWD, 1, boards[0])
    client.pipeline(*(("COPY", boards[0], board, "REPLACE") for board in boards[1:]))


def leaderboards(run: Run) -> None:
    """Daily boards are united while players score: on demand, for a report under WATCH, and with a bonus that is about to end."""
    days = ["monday", "tuesday"]
    reporter, player, admin = run.client("reporter"), run.client("player"), run.client("admin")
    union = ("ZUNIONSTORE", "week", len(days), *days)

    def score() -> None:
        player.pipeline(("INCR", "games"), ("ZINCRBY", run.rng.choice(days), run.rng.randint(1, 99), run.rng.choice(PLAYERS)))

    def report() -> bool:
        _, games = reporter.pipeline(("WATCH", "games"), ("GET", "games"))
        return reporter.batch([union, ("SET", "reported", games)], meanwhile=score) != [None]

    def add_bonus() -> bool:
        *_, existed, _, points = reporter.pipeline(("DEL", "bonus"), ("ZINCRBY", "bonus", 5, "guest"), ("PEXPIRE", "bonus", 3),
                                                   ("EXISTS", "bonus"), ("ZUNIONSTORE", "week", len(days) + 1, "bonus", *days),
                                                   ("ZSCORE", "week", "guest"))
        return bool(points or not existed)

    def begin_season() -> None:
        admin.batch(("FLUSHDB",))
        score()

    create_boards(admin, days)
    admin.batch(("SET", "replay", run.value(run.data_bytes // 32)), ("GET", "replay"), meanwhile=score)
    stampede(run, "week", [union, ("INCR", "unions")], leaders("week"))
    for name, attempt in (("a transaction under WATCH", report), ("a union with an expiring source", add_bonus)):
        for _ in range(ATTEMPTS):
            if attempt():
                break
            run.repeats.append(name)
    reporter.pipeline(union, meanwhile=begin_season)


def queues(run: Run) -> None:
    """A backlog grows, dashboards list it, and a worker takes it whole while a producer goes on. Then workers block for single jobs."""
    producer, workers = run.client("producer"), [run.client("worker") for _ in range(3)]

    def produce(count: int) -> None:
        producer.pipeline(*(("RPUSH", "jobs", *(run.value(4000) for _ in range(min(250, count - i)))) for i in range(0, count, 250)))

    count = run.data_bytes // 4000
    take: list[tuple] = [("LRANGE", "jobs", 0, count - 1), ("LTRIM", "jobs", count, -1)]

    def look() -> None:
        together(*(partial(run.client("dashboard").batch, ("LRANGE", "jobs", 0, count * 2 // 5), ("INCR", "views")) for _ in range(3)))

    def drain(*items: Item) -> None:
        workers[0].batch(*items, meanwhile=partial(produce, 2))

    pages = [("LRANGE", "jobs", count * i // 8, count * (i + 1) // 8 - 1) for i in range(8)]
    phases: list[Action] = [look, partial(drain, take), partial(drain, *take), partial(drain, *pages, take[-1])]
    for phase in run.rng.sample(phases, len(phases)):
        produce(count - producer("LLEN", "jobs"))
        phase()
    run.wait_for_abandoned()
    producer("DEL", "jobs")
    together(*(partial(worker, "BLMOVE", "jobs", "active", "LEFT", "RIGHT", 0) for worker in workers),
             partial(producer.batch, *(("RPUSH", "jobs", run.value()) for _ in workers)))


def locks(run: Run) -> None:
    """Clients compete for a lock. The winner replaces a document, and unlocks in the same pipeline."""
    def compete(client: Client, token: bytes, document: bytes) -> None:
        for _ in range(3):
            if client("SET", "lock", token, "NX", "PX", HOUR_MS):
                client.batch(("GET", "document"), ("SET", "document", document), ("INCR", "edits"), ("EVAL", UNLOCK, 1, "lock", token))
                return
            client.pipeline(("EVAL", UNLOCK, 1, "lock", token), ("GET", "edits"))

    clients = [run.client("editor") for _ in range(4)]
    for _ in range(6):
        together(*(partial(compete, client, run.value(), run.value(run.data_bytes // 32)) for client in clients))


def databases(run: Run) -> None:
    """A shop keeps its stock in a second database, and announces each change in the first, with a SELECT before each command.
    Auditors read an announcement, and then its stock."""
    shop, auditors = run.client("shop"), [run.client("auditor") for _ in range(2)]
    stocks = {f"notices:{i}": f"{SECOND_PREFIX}stock:{i}" for i in range(8)}

    def audit(auditor: Client, lists: list[str]) -> None:
        for notices in lists:
            auditor("LLEN", notices)
            auditor("GET", stocks[notices])

    write, push = ("SET", run.value(run.data_bytes // 64)), ("RPUSH", run.value())
    steps: list[tuple[tuple, tuple]] = [(write, push), (("DEL",), push), (("INCR",), ("LPOP",)), (("INCR",), ("DEL",))]
    for change, announcement in 2 * steps:
        commands = [(verb, key, *rest) for notices, stock in stocks.items() for key, (verb, *rest) in ((stock, change), (notices, announcement))]
        audits = [partial(audit, auditor, run.rng.sample(list(stocks), 4)) for auditor in auditors]
        shop.batch(*commands, meanwhile=partial(together, *audits))
        run.wait_for_abandoned()


def messages(run: Run) -> None:
    """Two subscribers get all messages in one order, which keeps each publisher's. Half of the messages announce an article,
    which must exist by then. The second subscriber unsubscribes right after the last message, and reads only then."""
    subscribers, reader = [run.client("subscriber") for _ in range(2)], run.client("reader")
    sent = [[run.value(run.data_bytes // 100) for _ in range(12)] for _ in range(3)]
    articles = {text: b"article:" + text[:12] for texts in sent for text in texts[::2]}
    received: list[list[bytes]] = []

    def publish(texts: list[bytes]) -> None:
        client = run.client("publisher")
        for plain, logged in zip(texts[::2], texts[1::2]):
            client.batch(("SET", articles[plain], run.value()), ("PUBLISH", "news", plain),
                         [("INCR", "published"), ("PUBLISH", "news", logged)])

    def publish_all() -> None:
        together(*(partial(publish, texts) for texts in sent))
        run.wait_for_abandoned()
        run.client("publisher")("PUBLISH", "news", "end")
        with subscribers[1].waiting("unsubscribing"):
            subscribers[1].connection.send("UNSUBSCRIBE")

    def listen(client: Client) -> None:
        def next_text() -> bytes:
            with client.waiting(client.name + ": a message"):
                kind, _, text = client.connection.read()
            if kind != b"message":
                run.violate("error", "the subscription ended before an acknowledged message")
                return b"end"
            if client is subscribers[0] and text in articles and not reader("EXISTS", articles[text]):
                run.violate("order", "a message overtook the article that it announces")
            return text
        received.append(list(iter(next_text, b"end")))

    for subscriber in subscribers:
        subscriber("SUBSCRIBE", "news")
    together(publish_all, partial(listen, subscribers[0]))
    listen(subscribers[1])
    if run.may_lose_messages:  # a strict expected failure in proxy/test_message_failures.py
        kept = [[[text for text in texts if text in got] for texts in sent] for got in received]
    else:
        kept = [sent, sent]
    if any(sorted(got) != sorted(sum(lists, [])) for got, lists in zip(received, kept)):
        run.violate("error", f"the subscribers got {list(map(len, received))} of {sum(map(len, sent))} messages, or other ones")
    elif ([text for text in received[0] if text in received[1]] != [text for text in received[1] if text in received[0]] or
          any([text for text in got if text in texts] != texts for got, lists in zip(received, kept) for texts in lists)):
        run.violate("order", "messages changed places")


def tracking(run: Run) -> None:
    """Client-side caching, by key and by prefix. Once the writers rest, each local copy is right or has been invalidated.
    The same holds right after a reader's own write."""
    keys = [b"item:%d" % i for i in range(6)]
    writers = [run.client("writer") for _ in range(2)]
    copies: dict[Client, dict[bytes, bytes | None]] = {run.client("reader"): {} for _ in range(2)}

    def invalidate(reader: Client) -> None:
        while reader.connection.pushes:
            for key in reader.connection.pushes.popleft()[1] or keys:
                copies[reader].pop(key, None)

    def read(reader: Client) -> None:
        for key in keys:
            if key not in copies[reader]:
                copies[reader][key] = reader("GET", key)
                invalidate(reader)

    def check(reader: Client, truth: dict[bytes, bytes | None], may_be_late: bool) -> None:
        may_be_late |= run.allows(Allowed.INVALIDATION) and run.failed_at < math.inf
        invalidate(reader)
        while stale := [key for key, value in truth.items() if copies[reader].get(key, value) != value]:
            if not may_be_late:
                run.violate("error", f"{reader.name} got no invalidation of {stale}")
                return
            with reader.waiting(f"{reader.name}: the invalidation of {stale}"):
                reader.connection.pushes.append(reader.connection.next_push())
            invalidate(reader)

    def write_own(reader: Client) -> None:
        key, value = run.rng.choice(keys), run.value()
        read(reader)
        reader("SET", key, value)
        reader("ECHO", "x")  # Redis sends the invalidation right behind the reply. Unlike PING, this waits for nothing
        check(reader, {key: value}, may_be_late=False)

    def changes() -> list[Item]:
        replaced, deleted = run.rng.sample(keys, 2)
        return [("SET", replaced, run.value(run.data_bytes // 32)), [("GET", deleted), ("DEL", deleted)]]

    for client, mode in zip(copies, ((), ("BCAST", "PREFIX", "item:"))):
        client.pipeline(("HELLO", 3), ("CLIENT", "TRACKING", "ON", *mode))
    for _ in range(5):
        together(*(partial(writer.batch, *changes()) for writer in writers), *(partial(read, client) for client in copies))
        run.wait_for_abandoned()
        truth = dict(zip(keys, writers[0]("MGET", *keys)))
        for client in copies:
            began_s = time.monotonic()
            client("PING")
            check(client, truth, run.allows(Allowed.INVALIDATION) and time.monotonic() - began_s > PING_WAIT_S)
        for client in copies:
            write_own(client)


def shared(run: Run) -> None:
    """Three web servers each send hundreds of unrelated requests over one connection, as with ioredis. One limits rates and counts
    views, one saves sessions and broadcasts, and one does a little of everything. Each count has a key of its own."""
    def counter() -> str:
        return f"count:{next(run.serials)}"

    def limits() -> list[Item]:
        return [*(("EVAL", COUNT, 1, counter()) for _ in range(30)), *(("INCR", counter()) for _ in range(70))]

    def broadcasts() -> list[Item]:
        return [item for i in range(30) for item in (("SET", f"session:{i}", run.value()), ("PUBLISH", "room:1", counter()))]

    def anything() -> Item:
        key, player = run.rng.randrange(8), run.rng.choice(PLAYERS)
        return run.rng.choice([
            ("INCR", counter()), ("EVAL", COUNT, 1, counter()), [("INCR", counter()), ("INCR", counter())], ("PUBLISH", "room:2", counter()),
            ("GET", f"page:{key}"), ("SET", f"page:{key}", run.value(run.data_bytes // 256)), ("DEL", f"page:{key}"),
            ("RPUSH", f"mails:{key}", run.value()), ("LPOP", f"mails:{key}"), [("ZADD", "board", key + 1, player), ("HSET", player, "level", key)]])

    def serve(server: Client, batches: list[list[Item]]) -> None:
        for items in batches:
            server.batch(*items)

    subscriber, auditor = run.client("subscriber"), run.client("auditor")
    subscriber("PSUBSCRIBE", "room:*")
    mixes: list[Callable[[], list[Item]]] = [limits, broadcasts, lambda: [anything() for _ in range(200)]]
    together(*(partial(serve, run.client("web"), [mix() for _ in range(3)]) for mix in mixes))
    run.wait_for_abandoned()
    writes = [(command, request) for request in run.history for command in request.commands if command[-1].startswith(b"count:")]
    keys = [command[-1] for command, _ in writes if command[0] != b"PUBLISH"]
    counts = collections.Counter({key: int(count or 0) for key, count in zip(keys, auditor.pipeline(*(("GET", key) for key in keys)))})
    run.judge_counts("writes", [(request, counts[command[-1]]) for command, request in writes if command[0] != b"PUBLISH"])
    auditor("PUBLISH", "room:1", "end")
    with subscriber.waiting(subscriber.name + ": a message"):
        counts.update(iter(lambda: subscriber.connection.read()[-1], b"end"))
    run.judge_counts("messages", [(request, counts[command[-1]]) for command, request in writes if command[0] == b"PUBLISH"])


def drawn(run: Run) -> None:
    """In each round a long command runs, and three clients send drawn commands and transactions for a few keys."""
    rng, boards = run.rng, ["board:0", "board:1", "board:2"]
    first, second, *others = (run.client("client") for _ in range(4))

    def key(kind: str) -> str:
        return f"{kind}:{rng.randrange(3 if kind == 'board' else 2)}"

    def command() -> tuple:
        value = run.value(rng.choice([12, run.data_bytes // 32]))
        return rng.choice([
            ("SET", key("string"), value), ("SET", key("string"), value, "NX"), ("MGET", key("string"), key("counter")),
            ("INCR", key("counter")), ("DEL", key("string"), key("list"), "board:2"), ("EXISTS", key("board")), ("KEYS", "*"),
            ("RPUSH", key("list"), value), ("LPOP", key("list")), ("LMOVE", key("list"), key("list"), "LEFT", "RIGHT"),
            ("LRANGE", key("list"), 0, -1), ("HINCRBY", key("hash"), rng.choice(PLAYERS), 1), ("HGET", key("hash"), rng.choice(PLAYERS)),
            *[("ZINCRBY", key("board"), rng.randint(1, 99), rng.choice(PLAYERS)), leaders(key("board"))] * 3, ("ZCARD", key("board"))])

    def items() -> list[Item]:
        return rng.choice([[command(), command(), command()], [command(), [command(), command()]],
                           [("WATCH", key(rng.choice(["board", "counter"]))), [command(), command()]]])

    def in_turn(before: list[Item], after: list[Item]) -> None:
        second.batch(*before)
        second.pipeline(*after)

    create_boards(first, boards[:2])
    for last in [[]] * 5 + [[("FLUSHDB",)]]:
        long = rng.choice([("ZUNIONSTORE", key("board"), 2, *boards[:2]), ("COPY", rng.choice(boards[:2]), boards[2], "REPLACE")])
        actions = [partial(in_turn, items() + last, items()), *(partial(client.pipeline, *items()) for client in others)]
        if last and run.allows(Allowed.ALL_KEYS):
            del actions[1:]  # beside more clients, a flush that acts key by key has too many outcomes for the search
        first.pipeline(rng.choice([long, [long, command()]]), command(), meanwhile=partial(together, *actions))
        if run.target.allowed:  # these reads end the search's wrong guesses, which would multiply from round to round
            run.wait_for_abandoned()
            first.pipeline(*((verb, f"{kind}:{i}", *rest) for i in range(2) for verb, kind, *rest in
                             [("GET", "string"), ("GET", "counter"), ("LRANGE", "list", 0, -1), ("HVALS", "hash")]),
                           *(read for board in boards for read in (("ZCARD", board), leaders(board))))


WORKS: dict[str, Callable[[Run], None]] = {
    work.__name__: work for work in (sessions, cache, leaderboards, queues, locks, databases, messages, tracking, shared, drawn)}
