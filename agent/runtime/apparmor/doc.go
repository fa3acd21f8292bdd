// Package apparmor loads the AppArmor profiles of containers, and selects one for a new process.
//
// When an unconfined process starts a program, the kernel attaches the profile that the machine has
// for the program's path, also inside a container. Such a profile was written for the machine's
// own files, and breaks the image's program. A process in [Default] or [Permissive] keeps its
// profile instead.
//
// The profiles have no files. The first container that needs one after a boot loads it. Package
// runtime decides which one a container gets.
package apparmor
