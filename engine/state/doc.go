// Package state holds what the engine's controllers share: the registry's [Records], the [Machines],
// the unit [Files] and the [Queue] of units to decide. A [Change] is what they propose to write.
//
// It calls no controller, and keeps no controller's data. Only the engine's one goroutine uses a
// [State].
package state
