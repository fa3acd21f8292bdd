// Command clusterd-ingress is the proxy of an ingress machine. It runs as clusterd-ingress.service,
// without root and without credentials, on sockets that systemd holds.
//
// At a stop it gives its requests a few seconds, while new connections queue for the next process.
// At a reload it starts the installed program with the same sockets, makes that the service's main
// process, and then finishes its own requests and streams. Meanwhile it answers the control calls
// on a socket in the runtime directory, where its successors ask it.
//
// The last routes and certificates are kept in /var/lib/clusterd-ingress. If that disk is full or
// read-only, the routes are kept in /run. Saved routes that lack a guard are then deleted, and those
// on a read-only disk are ignored. A reboot may make that disk writable again, and its old routes then
// apply until a control machine answers. So a machine with a read-only disk confirms no new guard.
package main
