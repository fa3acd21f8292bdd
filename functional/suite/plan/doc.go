// Package plan decides which tests each target of the Makefile runs, and in which mode. It starts nothing.
//
// [All] turns the listing into jobs, [Shards] divides them by their measured times, and [Commands]
// groups jobs into calls of go test. [Soak] divides a time among the tests that can use any amount of it.
package plan
