// Package certificates keeps the certificates of the ingress, and decides when each is due.
//
// Below [registry.CertificatesPrefix] lie one record for each host and authority, the cluster's
// own authority, the ACME account, and the locks of orders under way. Keys are sealed like secrets.
// A [Reader] judges a host from these records and a table: what to serve, what is wrong, and what a
// proxy is to do next. The same judgement answers proxies and people.
//
// Control machines sign with the cluster's own authority, whose key never leaves them. They never
// contact an ACME server: package agent/service/proxy/certs does that, in the proxies.
//
// A refused order is repeated after 2 minutes, then after 15, and at last every 4 hours. After a rate
// limit, it waits until the time that the server names, or else an hour. An order that did not finish
// is repeated after 5 s, and at last every 15 minutes. Certificates of a former server or a removed
// route are kept until they expire, so that going back needs no order. While a wildcard's orders fail,
// a host that has a certificate of its own keeps renewing it.
package certificates
