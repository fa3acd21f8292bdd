// Package report sums up the events of go test -json: what passed, what failed and why, what was
// skipped, and which exceptions the simulations made. A test that did not run counts as failed.
package report
