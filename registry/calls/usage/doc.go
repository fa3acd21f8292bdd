// Package usage declares the calls for the past CPU and memory of units. Each agent keeps a day of
// them in memory; the registry has none.
package usage
