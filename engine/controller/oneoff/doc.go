// Package oneoff destroys a one-off unit when its container has ended, its client's lease has
// ended, or it has lost its machine. See unit/container/oneoff for how such a unit runs.
package oneoff
