packages gosu redis-server
