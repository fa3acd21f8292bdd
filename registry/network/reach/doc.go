// Package reach declares the calls with which a machine's network paths are measured, and their
// results. Package agent/machine/reach does the measuring.
package reach
