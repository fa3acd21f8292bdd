// Package usages answers the calls for the past CPU and memory of units, by asking the machines.
// Each machine records its own units with package usagehistory.
package usages
