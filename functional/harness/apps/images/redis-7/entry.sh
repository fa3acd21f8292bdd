#!/bin/bash
set -e
if [[ $1 = -* || $1 = *.conf ]]; then
	set -- redis-server "$@"
fi
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
	chown -R redis .
	exec gosu redis "$@" --protected-mode no # the official build has this as its default
fi
exec "$@"
