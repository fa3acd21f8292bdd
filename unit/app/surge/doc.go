// Package surge derives the file of a stand-in: the temporary copy that serves while a unit
// which starts first is restarted on its machine.
//
// [Derive] keeps what the program and its callers see, such as the meaning of %n and the
// container's names on networks. It changes what the two copies can't share, and refuses a unit
// if that is not possible. It is pure; package engine decides when a stand-in runs.
package surge
