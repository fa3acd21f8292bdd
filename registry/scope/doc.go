// Package scope decides what exists for a deployer.
//
// [Scope.View] is a view of the registry that holds only the records of some sets, and those of
// the machines. Code that answers from it needs no checks of its own. A kind of record that is
// not classified here is hidden. [Scope.Mask] removes the names of hidden units from texts that
// were written with knowledge of the whole cluster, such as the engine's reasons.
//
// What a deployer may change is decided on the whole registry, by the handlers that write.
package scope
