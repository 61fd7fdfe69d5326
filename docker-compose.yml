# Five independent Redis masters on 127.0.0.1:7001-7005. `make up` starts them, and `make down`
# stops them and deletes their data. See docs/operate/masters.md for the settings.
#
# Set REDLOCK_REDIS_IMAGE to use a different image. CONFIG REWRITE does not work with Redis 6.2.
#
# Protected mode is off because it would reject connections through Docker's published ports, which
# are bound to loopback only. This file works with both docker-compose 1.29 and the compose plugin.

x-master: &master
  image: ${REDLOCK_REDIS_IMAGE:-redis:7.4}
  # CONFIG REWRITE needs a configuration file, but a new volume is empty. Redis 7 accepts a glob
  # that matches nothing and later creates a file with that literal name, so the image needs no
  # shell. `make up` sets REDLOCK_REDIS_CONFIG=/data/redis*.conf, except on Redis 6.2, which does
  # not support globs.
  #
  # Do not run CONFIG REWRITE on the official Redis 8 image. The server would then load each module
  # twice, and fail to restart.
  command: >
    redis-server ${REDLOCK_REDIS_CONFIG-}
    --appendonly yes
    --appendfsync always
    --no-appendfsync-on-rewrite no
    --aof-load-truncated no
    --save ""
    --maxmemory-policy noeviction
    --protected-mode no
  restart: unless-stopped

services:
  a:
    <<: *master
    ports: ["127.0.0.1:7001:6379"]
    volumes: ["a:/data"]
  b:
    <<: *master
    ports: ["127.0.0.1:7002:6379"]
    volumes: ["b:/data"]
  c:
    <<: *master
    ports: ["127.0.0.1:7003:6379"]
    volumes: ["c:/data"]
  d:
    <<: *master
    ports: ["127.0.0.1:7004:6379"]
    volumes: ["d:/data"]
  e:
    <<: *master
    ports: ["127.0.0.1:7005:6379"]
    volumes: ["e:/data"]

volumes:
  a:
  b:
  c:
  d:
  e:
