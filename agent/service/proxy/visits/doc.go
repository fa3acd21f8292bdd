// Package visits counts how the visitors' requests of a route end, so that a new version can be compared
// with the old one.
//
// A [Log] always keeps a short history of the instances that are not watched. From the first question about a
// watched run, it also counts that run's requests, and those of the old instances beside it. Package evidence
// judges the result.
package visits
