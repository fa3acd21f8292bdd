// Package certificates keeps the certificates of the ingress, and decides when each is due.
//
// Below [registry.CertificatesPrefix] lie one record for each host and authority, the cluster's
// own authority, the ACME account, and the locks of orders under way. Keys are sealed like secrets.
// A [Reader] judges a host from these records and a table: what to serve, what is wrong, and what a
// proxy is to do next. The same judgement answers proxies and people.
//
// Control machines sign with the cluster's own authority, whose key never leaves them. They never
// contact an ACME server: package agent/ingress/certs does that, in the proxies.
package certificates
