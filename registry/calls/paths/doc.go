// Package paths declares the calls with which a plan looks at files on machines: which machines
// have a path, and which local edits a volume lacks.
package paths
