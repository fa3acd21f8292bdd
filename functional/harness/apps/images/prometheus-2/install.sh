packages prometheus busybox
install -d -o nobody -g nogroup /prometheus
