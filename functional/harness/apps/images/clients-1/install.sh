packages python3-pika python3-pymongo python3-redis python3-kazoo 'libnats3*' etcd-client git openssh-client \
	mosquitto-clients ldap-utils postgresql-client
ln -s /usr/lib/postgresql/*/bin/psql /usr/local/bin/ # Debian's wrapper needs Perl
