#!/bin/bash
set -e
if [[ $1 = -* ]]; then
	set -- mongod "$@"
fi
if [ "$1" = mongod ] && [ "$(id -u)" = 0 ]; then
	chown -R mongodb /data/db /data/configdb
	exec gosu mongodb "$@" --bind_ip_all
fi
exec "$@"
