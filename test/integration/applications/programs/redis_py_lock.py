"""Threads on two nodes add to a number under redis-py's Lock."""
import os
from concurrent.futures import ThreadPoolExecutor

from redis import Redis

clients = [Redis.from_url(os.environ[name]) for name in ('REDIS_URL', 'OTHER_URL')]


def add(number):
    client = clients[number % 2]
    with client.lock('py-lock', timeout=60, sleep=0.005) as lock:
        client.set('py-sum', int(client.get('py-sum') or 0) + 1)
        assert lock.extend(10)


with ThreadPoolExecutor(4) as pool:
    list(pool.map(add, range(40)))
assert clients[0].get('py-sum') == b'40'
assert not clients[1].lock('py-lock').locked()
