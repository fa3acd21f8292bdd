# db.sh DATABASE serve|check. serve runs the database and a writer, which logs acknowledged rows
# for package acks. check prints "whole" if the database's own checks pass, and then its rows.
set -e
db=$1
as="setpriv --reuid postgres --regid postgres --clear-groups"

sql() {
	case $db in
	postgres) psql -h /tmp -U postgres -qAt -v ON_ERROR_STOP=1 ;;
	mariadb) mariadb --no-defaults -S /tmp/mariadb -BN --unbuffered test ;;
	sqlite) sqlite3 -bail -cmd '.timeout 30000' /data/db ;;
	esac
}

tick() {
	read -r now _ </proc/uptime
	now=${now%.*}${now#*.}
}

# Checkpoints keep the data files close behind the log, where a torn state shows.
statements() {
	echo 'CREATE TABLE IF NOT EXISTS numbers (n bigint PRIMARY KEY); CREATE TABLE IF NOT EXISTS twins (n bigint PRIMARY KEY);'
	while busybox sleep 0.2; do
		tick
		echo "BEGIN; INSERT INTO numbers VALUES ($now); INSERT INTO twins VALUES ($now); COMMIT; SELECT $now;"
		case $db$now in postgres*0) echo 'CHECKPOINT;' ;; esac
	done
}

write() {
	until echo 'SELECT 1;' | sql >/dev/null 2>&1; do busybox sleep 0.2; done
	tick
	run=$now
	statements | sql | while read -r row; do
		tick
		echo $run $row $now >>/acks/$db
	done
}

expect() {
	said=$(echo "$1" | sql | busybox xargs)
	[ "$said" = "$2" ] || { echo "broken: $1 gives $said"; exit 1; }
}

case $db-$2 in
postgres-serve)
	busybox chown postgres: /data /wal
	[ -s /data/db/PG_VERSION ] || $as initdb -D /data/db --waldir /wal/db --wal-segsize 1 --data-checksums --auth=trust --no-sync
	busybox rm -f /data/db/postmaster.pid
	write &
	exec $as postgres -D /data/db -h '' -k /tmp -c jit=off -c log_checkpoints=off -c recovery_init_sync_method=syncfs
	;;
mariadb-serve)
	busybox mkdir -p /data/test
	write &
	exec mariadbd --no-defaults --user=root --datadir=/data --socket=/tmp/mariadb --skip-networking --skip-grant-tables \
		--innodb-log-group-home-dir=/wal --innodb-log-file-size=8M --innodb-buffer-pool-size=16M --innodb-use-native-aio=0
	;;
sqlite-serve)
	expect 'PRAGMA journal_mode=WAL;' wal
	write
	exit 1
	;;
postgres-check)
	expect "SET client_min_messages=error; CREATE EXTENSION IF NOT EXISTS amcheck; CHECKPOINT;
		SELECT bt_index_check('numbers_pkey', true); SELECT count(*) FROM verify_heapam('numbers');" 0
	;;
mariadb-check) expect 'CHECK TABLE numbers, twins EXTENDED;' 'test.numbers check status OK test.twins check status OK' ;;
sqlite-check) expect 'PRAGMA integrity_check;' ok ;;
esac
expect 'SELECT (SELECT sum(n) FROM numbers) - (SELECT sum(n) FROM twins);' 0
echo whole
echo 'SELECT n FROM numbers;' | sql
