// Package ingress tests how visitors reach sites: HTTP and TCP routes, certificates, access rules
// and floating addresses.
package ingress
