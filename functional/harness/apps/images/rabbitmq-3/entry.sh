#!/bin/bash
set -e
if [[ $1 = rabbitmq* && $(id -u) = 0 ]]; then
	chown -R rabbitmq /var/lib/rabbitmq
	exec gosu rabbitmq "$@"
fi
exec "$@"
