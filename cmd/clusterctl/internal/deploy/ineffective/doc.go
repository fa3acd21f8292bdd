// Package ineffective finds the lines of unit files that are valid, but most likely don't do what
// their author meant: a misspelled unit or metadata key, or shell syntax in a command.
//
// systemd and the engine accept such lines, and so does clusterctl, since a unit or key may still be
// to come. [Find] returns warnings, for all commands that read unit files. It is pure: [Ask] gets
// what it needs to know from the disk and the cluster, and makes no call if the files answer all questions.
package ineffective
