// Package images tests how images get to machines: pulls, pushes, builds, credentials and
// signatures.
package images
