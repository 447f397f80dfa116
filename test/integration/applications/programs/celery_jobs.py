"""A Celery application. `celery -A celery_jobs worker` runs its jobs; `python celery_jobs.py COUNT` submits them."""
import os
import sys
import time

from celery import Celery, chord, signals

app = Celery('celery_jobs', broker=os.environ['REDIS_URL'], backend=os.environ['REDIS_URL'])
sentinel = {'master_name': 'db' + os.environ['REDIS_URL'].split('/')[-1]}
app.conf.broker_transport_options = {'visibility_timeout': 10, **sentinel}
app.conf.result_backend_transport_options = sentinel
app.conf.task_acks_late = True


@signals.worker_ready.connect
def ready(**_):
    print('ready.', file=sys.__stdout__)


@app.task(ignore_result=True)
def record(number):
    with open(os.environ['LEDGER'], 'a') as ledger:
        ledger.write(f'{number}\n')


@app.task
def square(number):
    return number * number


@app.task
def total(numbers):
    return sum(numbers)


def submit(number):
    """A job counts as submitted only when the call has returned."""
    for _ in range(100):
        try:
            return record.delay(number)
        except Exception as error:
            print('submit again:', error, flush=True)
            time.sleep(0.1)
    raise SystemExit(f'job {number} could not be submitted')


if __name__ == '__main__':
    from celery_jobs import record, square, total

    if sys.argv[1] == 'features':
        assert square.delay(7).get(timeout=60) == 49
        assert square.apply_async((8,), countdown=0.5, priority=6).get(timeout=60) == 64
        assert chord(square.s(n) for n in range(5))(total.s()).get(timeout=60) == 30
        assert app.control.ping(timeout=60, limit=1)
    else:
        for each in range(int(sys.argv[1])):
            submit(each)
            time.sleep(float(os.environ.get('JOB_INTERVAL_MS', 0)) / 1000)
