// Package dns01 answers the DNS-01 challenge of one ACME order.
//
// [Begin] finds the name at which the TXT record belongs, which a CNAME record may have delegated,
// and tries the credentials before the ACME server is asked for anything. The [Solver] then has
// certmagic's solver make the record, wait for it and remove it. The providers are a name server
// that takes signed updates (RFC 2136), Cloudflare's API, and a command, which runs in the proxy's sandbox.
//
// The credentials are in memory only during the order. Deployers read the errors of their hosts,
// so no error has the credentials or a command's output.
//
// Which hosts are proved in this way is decided by package registry/server/ingress/certificates.
package dns01
