// Package decoy checks that tests are sealed from their host.
//
// [Rerun] builds a host with a stand-in for each thing that package seal hides, and runs tests
// there. That host is a private mount namespace, so a test without a seal finds only decoys.
package decoy
