// Package mutants breaks the product on purpose, in a line or two at a time, and lets
// package sim find out: a checker that never failed proves nothing.
//
// The list names what is broken, and the seed that catches it. `make soak` builds and
// runs mutants; every ordinary run checks that they still match the source.
package mutants
