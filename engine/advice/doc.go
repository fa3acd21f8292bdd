// Package advice puts the API's questions to an engine: why is a unit where it is
// ([Explain]), and what would come of a scenario ([Foresee])?
//
// [Open] does the same for a cluster that was saved: an engine that never leads
// reads it, and a client of the API gets its answers from it. So the answers about
// a saved cluster come from the code that decides in a live one.
//
// Packages placement and status have the answers; package api has the types in which
// they are sent.
package advice
