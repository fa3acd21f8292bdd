// Package signing decides who can sign the certificate of a routed host: an ACME server, the cluster's
// own CA, or nobody.
//
// The package is pure. Package registry/server/ingress/certificates issues and stores certificates, and
// package registry/apps/apply warns of routes that will get none.
package signing
