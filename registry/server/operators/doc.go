// Package operators lists the certificates of people in the registry, and revokes them, by name or
// one by one. It also lists the sudo rules that give access without a certificate.
//
// Refusing a revoked certificate is left to package server.
package operators
