// Package figures names the rows that benchmarks measure for several products, and judges their
// samples: against a goal for a peer, or against a release.
//
// It measures nothing. BenchmarkPeers and BenchmarkCompare in functional/bench do that.
package figures
