// Package whatif prints what would become of units in a simulated scenario.
package whatif
