# $1 is the port that the container publishes.
groupadd -f -r docker
install -D /etc/nsrun/registry-ca.crt /etc/docker/certs.d/registry.lab:5000/ca.crt
echo '{"dns": ["127.0.0.1"]}' >/etc/docker/daemon.json # the default names public servers

# dockerd raises the limits of keys, which are the host's. With a part of /proc covered, the kernel
# lets containers mount their own only if an uncovered one exists.
cat >/etc/systemd/system/protect-host.service <<EOF
[Unit]
Before=docker.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=mount --mkdir -t proc proc /run/lab-proc
ExecStart=mount -o bind,ro /proc/sys/kernel/keys /proc/sys/kernel/keys
[Install]
RequiredBy=docker.service
EOF
systemctl --quiet enable --now protect-host containerd docker
docker run --detach --init --restart always --name neighbour --publish "$1:80" registry.lab:5000/library/busybox \
	sh -c 'mkdir -p /www && echo docker >/www/index.html && exec httpd -f -h /www'
