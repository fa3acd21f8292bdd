// Package secretsize refuses a unit whose secrets are together too large for it to start.
//
// Changes of units and changes of secrets both make this check. It needs no key: the size of a secret
// follows from the size of its encrypted value.
package secretsize
