# As the official image does: initialize an empty volume, and run as the user postgres.
as="setpriv --reuid postgres --regid postgres --clear-groups"
busybox chown postgres: "$PGDATA"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
	echo "$POSTGRES_PASSWORD" >/tmp/password
	$as initdb --no-sync --auth-local=trust --auth-host=scram-sha-256 --pwfile=/tmp/password
	busybox rm /tmp/password
	echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec $as postgres -h '*' -k /tmp -c jit=off
