// Package dist tests the packages and archives that users install: what they contain, and that
// another user on another computer builds the same bytes.
//
// One test packs programs that are built already. Another compares the whole of make dist with a
// second build from an empty build cache:
//
//	make test-all TESTS=TestDist
//
// Installing the packages is left to the packages install and kernel.
package dist
