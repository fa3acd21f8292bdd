// Package ingress has the two sockets between clusterd and its machine's proxy,
// clusterd-ingress.service.
//
// The proxy runs without root and without credentials. It makes the calls of
// [ingress.ProxyPrefix] on [RelaySocket], and clusterd passes them on to a control machine.
// clusterd asks the proxy on [ControlSocket]. The proxy serves what it last knew while nobody
// answers on the relay.
package ingress
