// Package joined is the hook that puts a service without a container on networks, as Network= in
// [X-Cluster] asks.
//
// clusterd may not make namespaces, so it writes a second unit, the holder: a container without a
// program, like that of a pod. The service requires the holder and starts in its network
// namespace, with its resolv.conf and /etc/hosts. systemd does the rest, also while clusterd is
// stopped: it starts the holder with the service, for a timer or a socket too, keeps it while the
// service restarts, and stops it when the service has ended. If the holder is killed, both restart.
package joined
