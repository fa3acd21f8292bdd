// Package updateorder declares the key UpdateOrder= of [X-Cluster]. Package unit decides the
// default.
package updateorder
