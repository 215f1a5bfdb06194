"""Celery's tasks, and a client that checks their results."""
import os

from celery import Celery, Task, chain, chord

app = Celery("celery_app", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])


@app.task
def square(number: int) -> int:
    return number * number


@app.task(queue="reports")
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(bind=True)
def succeed_at_third_try(task: Task) -> int:
    if task.request.retries < 2:
        raise task.retry(countdown=0)
    return int(task.request.retries)


def main() -> None:
    assert chord(square.s(n) for n in range(30))(total.s()).get(timeout=60) == sum(n * n for n in range(30))
    assert chain(square.s(2), square.s(), square.s())().get(timeout=60) == 256
    assert succeed_at_third_try.delay().get(timeout=60) == 2
