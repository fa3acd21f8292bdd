// Package confine decides what a deployer's unit may contain.
//
// [Check] works from lists of what is allowed, so a section, key or flag that nobody has
// classified is refused. It reads the unit twice: the keys that the user wrote, and the
// service that package container renders from them, down to each word of nsrun's command
// lines. The second reading is what counts, because it is what systemd runs as root.
//
// The package is pure and knows no cluster. What depends on the cluster, such as the owner
// of a volume, is returned as a [Need], which package registry/policy/ownership judges. [Holds]
// says which names any unit uses, confined or not.
//
// What a template does depends on the instance's name: with Volume=%I:/data, the instance part@-srv would
// mount /srv. So each instance is checked, and the engine creates none for a set that a deployer has
// changed. A unit is checked whenever it gets a new text, image digest or set, also by a rollback.
//
// UserNS= is required because a container without it gets the machine's IDs when a volume is on a file
// system that can't map them. Pods are refused because a pod's user namespace has all of the machine's
// IDs.
package confine
