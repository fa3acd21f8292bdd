// Package pull is the hook that gets the images of a unit with a [Container] section, so
// that a pull's time doesn't count as the start's. It also finds the newest image of a unit
// with AutoUpdate=.
//
// It runs nsrun pull with the unit's own proxy and logins; package agent/image does the rest.
package pull
