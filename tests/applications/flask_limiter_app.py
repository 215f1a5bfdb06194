"""Flask-Limiter with each of its strategies. It also clears its counters, by a script that calls KEYS."""
import os

import flask
import flask_limiter


def main() -> None:
    for strategy in ("fixed-window", "fixed-window-elastic-expiry", "moving-window"):
        app = flask.Flask(strategy)
        limiter = flask_limiter.Limiter(lambda: flask.request.args["user"], app=app, storage_uri=os.environ["REDIS_URL"],
                                        default_limits=["3 per hour"], strategy=strategy)
        app.add_url_rule("/", strategy, lambda: "hello")
        client = app.test_client()
        for user in range(10):
            assert [client.get("/?user=%d" % user).status_code for _ in range(5)] == [200, 200, 200, 429, 429]
        limiter.reset()
        assert all(client.get("/?user=%d" % user).status_code == 200 for user in range(10))


main()
