// Package packaging builds clusterd's packages, of this source and of the last release, and
// installs or upgrades them on a lab's machines.
package packaging
