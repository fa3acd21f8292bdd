// Package hostpath declares the key HostPath= of [X-Cluster]. Package placement decides what
// follows from it.
package hostpath
