#!/bin/bash
set -e
if [ "$(id -u)" = 0 ]; then
	chown -R mysql: /var/lib/mysql
	exec gosu mysql "$0" "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
	mariadb-install-db --skip-test-db --skip-name-resolve
	mariadbd --bootstrap <<-END
		FLUSH PRIVILEGES;
		CREATE DATABASE \`$MARIADB_DATABASE\`;
		GRANT ALL ON \`$MARIADB_DATABASE\`.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';
	END
fi
exec "$@"
