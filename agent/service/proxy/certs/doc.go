// Package certs gives a proxy the certificates of its table's hosts.
//
// A [Manager] mirrors what the control machines say of each host: the certificate, the challenge of
// an order under way, and the next step. Handshakes and challenges are answered from that mirror,
// so no visitor causes a call to the registry. Certificates are also kept in a directory, and are
// served from there after a restart.
//
// When an order is due, the machine that gets the host's lock has certmagic carry it out. certmagic
// gets one attempt at one host each time. Its own cache, timers and retries are not used, because
// they take a store that does not answer for an empty one, and each machine would back off alone.
// The TXT records of DNS-01 are made by package agent/service/proxy/dns01.
// When a step is due is decided by package registry/server/ingress/certificates.
//
// Any ingress machine answers a challenge. If the ordering machine dies, another takes over after 10
// s. Other requests below /.well-known/acme-challenge/ reach the unit, so that a program can get
// certificates of its own. A handshake waits up to 5 s for a host's first certificate.
package certs
