"""The channel layer of Django Channels. Each layer stands for one web process, and has a key of its own.
It ends with flush(), whose script calls KEYS."""
import asyncio
import os

from channels_redis.core import RedisChannelLayer


async def main() -> None:
    layers = [RedisChannelLayer(hosts=[os.environ["REDIS_URL"]]) for _ in range(20)]
    members = [(layer, await layer.new_channel()) for layer in layers]
    for layer, channel in members:
        await layer.group_add("chat", channel)
    for number in range(3):
        message = {"type": "chat.message", "number": number}
        await layers[0].group_send("chat", message)
        for layer, channel in members:
            assert await layer.receive(channel) == message
    await layers[0].flush()
    for layer in layers:
        await layer.close_pools()


asyncio.run(main())
