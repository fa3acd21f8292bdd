// Package relay makes the calls of a machine's proxy at a control machine, under the machine's
// certificate.
//
// The proxy faces the internet, so the relay trusts nothing of a call: it passes on the method,
// the body and a path below [ingress.ProxyPrefix], and no header. It stays with one control
// machine until that one fails.
package relay
