// Package mutants breaks the product on purpose, in a line or two at a time, and lets
// package sim find out: a checker that never failed proves nothing.
//
// The list names what is broken, and the seed that catches it. `make mutants` builds and
// runs each of them; every ordinary run checks that they still match the source.
package mutants
