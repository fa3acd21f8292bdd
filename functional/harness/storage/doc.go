// Package storage sets up replicated volumes and backup repositories, and waits until replicas are
// in sync.
package storage
