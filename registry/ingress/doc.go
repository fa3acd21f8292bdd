// Package ingress declares what control machines tell the ingress machines, and the API calls of
// the ingress.
//
// A [Table] is complete in itself: where a request goes, and which certificates are needed, are
// functions of it. Package registry/server/ingress/routes makes the tables, and clusterd-ingress acts on
// them.
package ingress
