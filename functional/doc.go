// Package functional tests the real cluster: it boots machines (package lab),
// and drives and observes them with the built programs only.
//
// A test that kills nothing borrows a cluster of three machines from a pool. It
// has that cluster to itself while it runs, and leaves it as it found it. The
// pool grows to as many clusters as such tests run at once. A test that breaks
// something boots its own.
//
// Several labs run at once, and no test gets a second try. So a test waits for
// what it wants with a generous deadline, and says what it saw last. Root and the
// programs in bin/ are required:
//
//	make test-all MODE=lab
package functional
