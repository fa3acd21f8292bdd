// Package figures names the rows that benchmarks measure for several products, and judges their
// samples: against a goal for a peer, or against a release.
//
// It measures nothing. BenchmarkPeers and BenchmarkCompare in package functional do that.
package figures
