// Package datacheck finds the places where a unit and its data have come apart.
//
// [Problems] compares the volumes and directories that machines report with the units that name
// them and with what was lost when machines were removed. [Lost] says what the removal of a
// machine gives up. Both are pure.
//
// Keeping units with their data is package placement's job; this package reports what placement
// could not prevent.
package datacheck
