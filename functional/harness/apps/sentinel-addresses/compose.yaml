# The shortest Sentinel setup. It works only if the primary sees its replica's real address.
x-sentinel: &sentinel
  image: redis:7
  depends_on: [primary]
  command:
    - sh
    - -c
    - |
      printf 'sentinel %s\n' 'resolve-hostnames yes' 'monitor main primary 6379 2' \
        'down-after-milliseconds main 5000' 'failover-timeout main 10000' >sentinel.conf
      exec docker-entrypoint.sh redis-server /data/sentinel.conf --sentinel

services:
  primary:
    image: redis:7
  replica:
    image: redis:7
    command: --replicaof primary 6379
    depends_on: [primary]
  sentinel1: *sentinel
  sentinel2: *sentinel
  sentinel3: *sentinel
