// Package confirmrelay is clusterd-confirm.service, which carries the proxy's calls for
// confirmations to the primaries of replicated volumes.
//
// The proxy has no credentials, and clusterd may be stopped. So systemd holds a socket in the
// directory that the proxy has mounted, and starts this service at the first call. A [Relay] makes
// each call once, with the machine's certificate, and makes no other kind of call. Whom to ask, and
// when to ask again, is left to the proxy.
package confirmrelay
