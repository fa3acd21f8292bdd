// Package floating declares the key Address= of [X-Cluster]: an IP address that goes where its
// unit goes.
package floating
