// Package cdi turns names of the Container Device Interface into what they add to a container.
//
// The CDI library reads the machine's files. [Resolve] translates their edits for package runtime,
// and refuses those that nsrun can't apply. The library would slow every start, so nsrun doesn't
// import this package: it asks the program nsrun-device.
//
// Package runtime applies the edits and runs the hooks.
package cdi
