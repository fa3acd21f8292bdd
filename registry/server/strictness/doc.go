// Package strictness shows and sets whether the cluster is strict.
//
// It only writes the switch. Package strict lists the rules.
package strictness
