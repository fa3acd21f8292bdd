packages gosu mariadb-server
rm -rf /var/lib/mysql/*
sed -i 's/^bind-address.*/skip-name-resolve/' /etc/mysql/mariadb.conf.d/50-server.cnf
install -d -m 1777 /run/mysqld
