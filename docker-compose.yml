# Five independent masters for a lock, on 127.0.0.1:7001-7005. `make up` starts them, and `make down`
# stops them and deletes their data. docs/operate/masters.md explains the settings.
#
# REDLOCK_REDIS_IMAGE names another image. With an image of Redis 6.2, CONFIG REWRITE does not work.
#
# Protected mode is off, because Redis would refuse connections through a port that Docker publishes.
# The ports are open only on the loopback interface. The file works with docker-compose 1.29 and with
# the compose plugin.

x-master: &master
  image: ${REDLOCK_REDIS_IMAGE:-redis:7.4}
  # CONFIG REWRITE needs a configuration file, and a new volume has none. Redis 7 accepts a pattern
  # that matches no file, and later writes a file with that very name, so the image needs no shell.
  # `make up` sets REDLOCK_REDIS_CONFIG=/data/redis*.conf, except for Redis 6.2, which has no patterns.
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
