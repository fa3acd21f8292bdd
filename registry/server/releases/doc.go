// Package releases answers the calls about sets: it lists their releases, begins new ones, and
// destroys sets.
//
// Package registry/apps/releaser validates a release and writes its records.
package releases
