// Package backends encrypts the calls of the ingress to plain services, and to containers on a
// bridge. Members of overlay networks have the tunnel instead.
//
//	proxy ─▶ clusterd-to-backends ══ mutual TLS ══▶ clusterd-backends ─▶ program
//	         on the ingress machine                 on the unit's machine
//
// The proxy has no credentials, and clusterd may be stopped. So each end is a per-machine service
// with the machine's certificate. Each connection of the proxy has a TLS connection of its own.
// Package channel has the protocol.
//
// The [Receiver] connects only ingress machines, and only to routed ports of its own machine: a
// caller would otherwise pass the machine's firewall, and the guards of routes. clusterd keeps both
// lists in a [Directory].
//
// A container needs no published port: the call then names its unit, and the receiver finds its address.
// Nothing falls back to plain text. The encrypted path does not carry a caller's reset to the program,
// and ends a half-closed connection after a minute of silence.
package backends
