"""redis-py's Lock for `make chaos LOCK='python3 chaos/examples/redis_py.py'`."""
import json
import sys
import time

import redis
from redis.exceptions import LockError, RedisError


class Client:
    def open(self, request):
        self.lease = request["ttl_ms"] / 1000
        server = redis.Redis.from_url(request["servers"][0])  # this lock uses one master
        self.lock = server.lock(request["lock"], timeout=self.lease, blocking=False)
        return {}

    def acquire(self, _):
        asked = time.monotonic()
        if not self.lock.acquire():
            return {"granted": False}
        self.end = asked + self.lease
        return {"granted": True}

    def remaining(self, _):
        return {"remaining_ms": max(0, self.end - time.monotonic()) * 1000}

    def extend(self, _):
        asked = time.monotonic()
        self.lock.reacquire()
        self.end = asked + self.lease
        return {}

    def release(self, _):
        self.lock.release()
        return {}


client = Client()
for line in sys.stdin:
    request = json.loads(line)
    try:
        reply = getattr(client, request["do"])(request)
    except (LockError, RedisError) as error:
        reply = {"error": f"{type(error).__name__}: {error}"}
    print(json.dumps(reply), flush=True)
