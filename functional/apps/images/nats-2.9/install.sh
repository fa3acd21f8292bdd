packages nats-server busybox
