// Package cluster gives a test a cluster in a lab, and drives it through the built programs.
//
// The TestMain of each subject calls [Main]. A test that kills nothing calls [Borrow]. A test that
// breaks something calls [TakeTurn] and [Boot]. Both get a [Cluster], which runs clusterctl and
// shell commands, cuts the power, and waits for a state. Its methods fail the test themselves.
//
// A helper that only one subject uses belongs to that subject, as a function that takes the
// cluster.
package cluster
