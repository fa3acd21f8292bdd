// Package faults says what random faults a cluster shall meet, and judges what the
// machines themselves report afterwards.
//
// [Plan] makes rounds of faults and of operators' commands from a seed. [Book]
// holds what an operator was promised meanwhile. [Book.Judge] compares that with
// what each machine's systemd, journal and units say; it never asks clusterd.
//
// The package touches no machine: the tests in functional/e2e do, and
// `make soak` runs them for as long as one likes.
package faults
