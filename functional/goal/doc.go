// Package goal fails a benchmark that misses its threshold. A measurement
// that is not a number, as from a division of zero by zero, misses every goal.
package goal
