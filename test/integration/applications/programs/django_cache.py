"""Django's cache API on django-redis, through two nodes."""
import os

from django.conf import settings

BACKEND = 'django_redis.cache.RedisCache'
settings.configure(CACHES={
    'default': {'BACKEND': BACKEND, 'LOCATION': os.environ['REDIS_URL']},
    'other': {'BACKEND': BACKEND, 'LOCATION': os.environ['OTHER_URL']},
})

from django.core.cache import caches

one, other = caches['default'], caches['other']
one.set_many({'a': 1, 'b': [2], 'c': {'three': 3}}, timeout=600)
assert other.get_many(['a', 'b', 'c', 'd']) == {'a': 1, 'b': [2], 'c': {'three': 3}}
assert other.incr('a', 4) == 5
assert one.add('a', 0) is False
assert 0 < one.ttl('b') <= 600
with one.lock('lock', timeout=60):
    assert other.lock('lock').acquire(blocking=False) is False
other.delete_many(['a', 'b'])
assert one.delete_pattern('c*') == 1
assert one.get_many(['a', 'b', 'c']) == {}
