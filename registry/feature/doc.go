// Package feature decides whether machines are new enough for a feature. No other package compares
// releases.
//
// Each program has one [Number], which its machine reports. Releases before 0.5 report none, so
// signals.go derives theirs from what they wrote instead. The table in table.go gives each feature
// its number, and the roles that need it. Admission asks [Require], and placement and status ask
// [Number.Lacks].
//
// A unit's version that is already on an older machine stays there and can restart, also after a downgrade. It moves
// only if it can't work there, and is taken off at once in a few cases, as when the machine would not fence it.
// The unit's next version goes to a machine that has its features, or is rolled back.
//
// A new feature is one row of the table. If a unit's text asks for the feature, the row is all that
// admission, placement and status need. The handler of any other request calls [Require], or
// floor.Raise if the feature is newer than 0.4 and control machines need it.
package feature
