"""Submits jobs to RQ and waits for their results. `rq worker` runs them."""
import operator
import os
import time

from redis import Redis
from rq import Queue, Retry

queue = Queue(connection=Redis.from_url(os.environ['REDIS_URL']))


def ended(job):
    for _ in range(1200):
        if job.get_status() in ('finished', 'failed'):
            return job
        time.sleep(0.05)
    raise SystemExit(f'the job is still {job.get_status()}')


jobs = [queue.enqueue(operator.mul, n, n) for n in range(5)]
dependent = queue.enqueue(operator.add, 1, 2, depends_on=jobs[-1])
failing = queue.enqueue(operator.truediv, 1, 0, retry=Retry(max=1))
assert [ended(job).return_value() for job in jobs] == [0, 1, 4, 9, 16]
assert ended(dependent).return_value() == 3
assert 'ZeroDivisionError' in ended(failing).latest_result().exc_string
assert queue.failed_job_registry.get_job_ids() == [failing.id]
