// Package statemount is the hook that gives a plain service a volume as its StateDirectory=.
//
// The unit's drop-in requires the mounter of package agent/volume/statedir, so no start, not even one
// by a timer or by Restart=, gets an empty directory instead. A unit without such a volume gets no
// drop-in.
package statemount
