// Package releases answers the calls about sets: it lists their releases, begins new ones, and
// destroys sets.
//
// The units of a new release pass the same checks as any change, in package apply. Package apps
// makes the records, and the engine carries the release out.
package releases
