// Package unitstatus describes the units of a [status.Snapshot] in the API's types.
//
// [Units] joins a unit's record with its assignments and with its machines' reports. It makes a list
// in windows of names, so that a million units need little memory. [Tally] keeps counts for metrics.
package unitstatus
