// Package units answers questions about units: lists, watches, what their machines say of
// them, why they are where they are, and whether their images have newer ones. It also takes
// requests to move a unit.
//
// All other changes of units are left to package apply.
package units
