// Package pipedrun does the work of systemd-run --wait --pipe without the system bus, which some
// machines lack, and on which SELinux refuses a service's pipes.
//
// Two processes of this program take part. The client listens on a Unix socket, and starts a
// transient service; without --wait and --pipe, systemd-run talks to systemd directly. The service's
// main process, the supervisor, connects to the socket, and receives the client's standard streams
// and the command. It runs the command, and sends back the exit code, with which the client ends.
// No data of the streams passes through either of them.
//
// Package tools names the service, and stops it.
package pipedrun
