// Package apporigin finds the place that a set's files come from, and compares it
// with the place that the set's releases have recorded.
//
// A repository has no name of its own, and no single fact is the same in all its clones: remotes are
// written in several ways, a shallow clone lacks the first commit, and two projects that began from one
// template share it. So an origin has all of these facts, and [Checkout.Differs] weighs them.
// Without them, the directory and its parent count: the rest of a path differs between computers.
//
// The remote and the path are read from files, so they are known without the program git. The
// commits are asked of git, which never gets to use the network.
//
// What a difference means for a plan is left to the commands.
package apporigin
