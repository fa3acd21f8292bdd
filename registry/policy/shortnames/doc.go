// Package shortnames keeps the short DNS names of a set that was applied with --as from leading
// to another set.
//
// [Reserve] works out the names that the set's record keeps, also for units that are removed or
// left out. A [Census] adds the names that only the original has, and a [Change] warns of those
// that stay open. [Service.MistakenFor] judges whether a name that leads to a machine could reach another
// set's port there. Package registry/server/names passes both on to the machines' name servers.
package shortnames
