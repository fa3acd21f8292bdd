// Package backoff spaces retries with pauses that double, and that jitter shortens so that machines
// don't retry together.
//
// A loop uses a [Backoff]. Code that stores its last pause, or whose limit changes, uses [Double].
// Which errors are retried, and how often, is left to the callers.
package backoff
