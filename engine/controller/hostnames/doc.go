// Package hostnames lets a container keep the random host name that a release before 0.5 gave it.
//
// A machine reports the names that it has saved. The leader records each one, also if a restored
// store lacks it, and puts it into the unit's assignments, so that it follows the unit to other
// machines. All other names are derived by package unit/container/hostname, and need no record.
package hostnames
