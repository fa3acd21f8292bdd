"""Adds keys on the server that the sentinels call the primary."""
import redis.sentinel

SENTINELS = [(f"sentinel{number}", 26379) for number in (1, 2, 3)]


def sentinels():
    return redis.sentinel.Sentinel(SENTINELS, socket_timeout=2, decode_responses=True)


def write(key):
    """A failover keeps only the writes that WAIT has seen on the replica."""
    asked = sentinels()
    primary = asked.master_for("main")
    primary.sadd("keys", key)
    if primary.wait(1, 1000) == 0:
        return [key]


def read():
    return sentinels().master_for("main").smembers("keys")


def whole():
    """Fails until a failover is possible."""
    for sentinel in sentinels().sentinels:
        assert sentinel.sentinel_master("main")["num-other-sentinels"] == 2, "a sentinel lacks the others"
        replicas = sentinel.sentinel_slaves("main")
        assert any(r["master-link-status"] == "ok" and r["flags"] == "slave" for r in replicas), \
            f"no good replica: {[(r['name'], r['flags']) for r in replicas]}"
