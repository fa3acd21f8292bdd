// Package feed is what the directories that machines follow have in common: when they make what
// they send, how they notice changes that the registry has no event for, and how they stream.
//
// What is sent, and to whom, is left to packages names, networks and routes.
package feed
