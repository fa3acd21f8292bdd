#!/bin/bash
set -e
if [ "$(id -u)" = 0 ]; then
	chown -R zookeeper /data /datalog /logs
	exec gosu zookeeper "$0" "$@"
fi
[ -e /conf/zoo.cfg ] || printf '%s\n' dataDir=/data dataLogDir=/datalog tickTime=2000 initLimit=5 syncLimit=2 \
	admin.enableServer=false $ZOO_SERVERS >/conf/zoo.cfg
[ -e /data/myid ] || echo "${ZOO_MY_ID:-1}" >/data/myid
exec "$@"
