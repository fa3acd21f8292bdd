// Package operators lists the certificates of people in the registry, and revokes them.
//
// Refusing a revoked certificate is left to package server.
package operators
