mkdir -p /usr/share/man/man1
packages gosu zookeeper busybox
install -d -o zookeeper /conf /data /datalog /logs
