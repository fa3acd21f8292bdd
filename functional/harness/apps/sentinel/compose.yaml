# Redis and Sentinel record their roles in their configuration files, so these are in volumes.
# They announce names, since a container gets another address when it is replaced.
x-redis: &redis
  image: redis:7
  restart: always
  command:
    - sh
    - -c
    - |
      [ -e redis.conf ] || printf '%s\n' 'appendonly yes' "replica-announce-ip $$NAME" "$$ROLE" >redis.conf
      exec docker-entrypoint.sh redis-server /data/redis.conf
  healthcheck:
    test: redis-cli info replication | grep -e role:master -e master_link_status:up
    interval: 5s
    start_period: 1m

x-sentinel: &sentinel
  image: redis:7
  restart: always
  depends_on: [primary]
  command:
    - sh
    - -c
    - |
      [ -e sentinel.conf ] || printf 'sentinel %s\n' 'resolve-hostnames yes' 'announce-hostnames yes' \
        "announce-ip $$NAME" 'monitor main primary 6379 2' \
        'down-after-milliseconds main 5000' 'failover-timeout main 10000' >sentinel.conf
      exec docker-entrypoint.sh redis-server /data/sentinel.conf --sentinel
  x-cluster: {Quorum: sentinels}

services:
  primary:
    <<: *redis
    environment: {NAME: primary}
    volumes: ["primary:/data"]
  replica:
    <<: *redis
    environment: {NAME: replica, ROLE: replicaof primary 6379}
    volumes: ["replica:/data"]
    depends_on: [primary]
    x-cluster: {Conflicts: sentinel-primary.service}
  sentinel1:
    <<: *sentinel
    environment: {NAME: sentinel1}
    volumes: ["sentinel1:/data"]
  sentinel2:
    <<: *sentinel
    environment: {NAME: sentinel2}
    volumes: ["sentinel2:/data"]
  sentinel3:
    <<: *sentinel
    environment: {NAME: sentinel3}
    volumes: ["sentinel3:/data"]

volumes:
  primary:
  replica:
  sentinel1:
  sentinel2:
  sentinel3:
