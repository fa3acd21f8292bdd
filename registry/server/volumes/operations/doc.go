// Package operations answers the calls that list, follow and cancel operations on volumes.
//
// Package volumes begins operations, and engine/task/volumeoperations carries them out.
package operations
