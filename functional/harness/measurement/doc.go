// Package measurement measures a running cluster: the processor time and memory of clusterd, the
// starts and stops of units, and whether two instances overlapped.
package measurement
