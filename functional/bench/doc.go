// Package bench has the benchmarks that boot a lab. make bench runs them, and the manual's page on
// benchmarks has their results.
package bench
