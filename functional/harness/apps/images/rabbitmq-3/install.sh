packages gosu rabbitmq-server
ln -s /usr/lib/rabbitmq/bin/* /usr/local/bin/
rm -rf /var/lib/rabbitmq/* /etc/rabbitmq/*
install -d -o rabbitmq /etc/rabbitmq/conf.d
