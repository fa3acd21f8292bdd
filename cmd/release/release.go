// Package release knows which version the program is.
package release

import (
	"cmp"
	"runtime/debug"
	"strings"
)

// Number is the release that this source is. version.sh reads the next line.
const Number = "0.6.0"

// linked is set by the Makefile, which asks version.sh.
var linked string

// Version is [Number], followed by the time and hash of the commit if the build knew them.
// Machines compare versions only for equality, to notice that they run different builds.
func Version() string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		module = info.Main.Version
	}
	return cmp.Or(linked, ofModule(module))
}

// ofModule gives the version that the go command has recorded the same form as the Makefile's.
func ofModule(version string) string {
	if commit, untagged := strings.CutPrefix(version, "v0.0.0-"); untagged {
		return Number + "+" + strings.NewReplacer("-", ".", "+", ".").Replace(commit)
	}
	return cmp.Or(strings.TrimPrefix(version, "v"), Number)
}
