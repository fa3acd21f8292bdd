// Package backends encrypts the calls of the ingress to plain services and published ports on other
// machines. Members of overlay networks have the tunnel instead.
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
// The proxy calls a unit's port directly until the receiver on that machine has answered once, and
// tries the receiver every 5 s. From then on, requests fail rather than travel unencrypted. The
// encrypted path does not carry a caller's reset to the program, and ends a half-closed connection
// after a minute of silence.
package backends
