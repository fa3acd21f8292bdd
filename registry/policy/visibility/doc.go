// Package visibility decides what exists for a deployer.
//
// [Scope.View] is a view of the registry that holds only the records of some sets, and those of
// the machines. Code that answers from it needs no checks of its own. A kind of record that is
// not classified here is hidden. [Scope.Mask] removes the names of hidden units from texts that
// were written with knowledge of the whole cluster, such as the engine's reasons.
//
// What a deployer may change is decided on the whole registry, by the handlers that write.
//
// A journal identifies a unit only by its name, which another set may have used before. So a deployer gets
// a unit's lines only from the time of its first submission, and only from the machines where it is loaded
// now. If a machine's clock is behind, the first lines are missing.
//
// A deployer still sees the pushed images that have no set, the registry's revision, and who changed its
// units. A masked reason can quote a requirement of a hidden unit that must share a machine with the
// deployer's.
package visibility
