"""Writes and reads the numbers below COUNT through redis-py's Sentinel client, and records each."""
import os
import re
import sys
import time

from redis import ConnectionError, TimeoutError
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel

found = re.findall(r'//(.+?):(\d+)/(\d+)', os.environ['REDIS_URL'])
database = int(found[0][2])
sentinel = Sentinel([(host, int(port)) for host, port, _ in found], min_other_sentinels=2, socket_timeout=30)
retry = Retry(ConstantBackoff(0.2), 100)
client = sentinel.master_for(f'db{database}', db=database, retry=retry, retry_on_error=[ConnectionError, TimeoutError])

for number in range(int(sys.argv[1])):
    client.set(f'py:{number}', number)
    with open(os.environ['LEDGER'], 'a') as ledger:
        ledger.write(f"{int(client.get(f'py:{number}'))}\n")
    time.sleep(float(os.environ['JOB_INTERVAL_MS']) / 1000)
