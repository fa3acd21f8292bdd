// Package strict declares the calls that show and set whether a cluster is strict.
//
// A strict cluster refuses plans that end a protection without consent, and has the safe side of
// several defaults. Package registry/server/strictness answers the calls.
package strict
