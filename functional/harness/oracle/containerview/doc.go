// Package containerview reports what a container's main process sees.
//
// The host finds a probe in /proc, and talks to it through two of its pipes. So no product
// is asked what runs, and a container needs neither a network nor a writable path.
// A probe calls only the addresses that a [Question] names.
package containerview
