// Package controller defines how a subject attaches to the engine.
//
// A [Controller] embeds the shared state, keeps its own data, and names what it watches in [Hooks]. It
// does no I/O, reads no clock and imports no other controller: it declares a small interface for the
// answers that it needs. The list in engine/controllers.go connects and orders the controllers.
package controller
