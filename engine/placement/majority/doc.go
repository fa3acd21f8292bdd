// Package majority decides whether members of a store may stop now.
//
// Updates, drains, moves and reboots all ask [Judge], so that together they stop one member at a
// time. Package quorum finds out how each member is, and package placement which ones would stop.
package majority
