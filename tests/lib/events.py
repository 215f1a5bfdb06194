"""Collects the events that sentinels publish."""
from .wait import TIMEOUT_S, wait_until


class Events:
    """`with Events(*sentinels) as events:` subscribes to all their channels. `received` is a list of (name, text)."""

    def __init__(self, *sentinels):
        self.subscriptions = [sentinel.client(decode_responses=True).pubsub() for sentinel in sentinels]
        self.received = []

    def __enter__(self):
        for subscription in self.subscriptions:
            subscription.psubscribe("*")
            assert subscription.get_message(timeout=TIMEOUT_S)["type"] == "psubscribe"
        return self

    def wait_for(self, name, prefix=""):
        """Waits for an event of this name whose text starts with `prefix`. An earlier event counts too."""
        def arrived():
            for subscription in self.subscriptions:
                self.received += [(message["channel"], message["data"]) for message in iter(subscription.get_message, None)]
            return any(channel == name and text.startswith(prefix) for channel, text in self.received)

        wait_until(arrived, "a sentinel publishes %s %s" % (name, prefix))

    def __exit__(self, *_):
        for subscription in self.subscriptions:
            subscription.close()
