// Package volumeop declares the calls about operations on volumes: moves, imports, restores and
// rollbacks, which the cluster finishes or undoes by itself.
package volumeop
