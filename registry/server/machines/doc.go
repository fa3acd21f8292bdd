// Package machines answers the calls about machines: lists, settings, reboots and removal.
//
// It checks a request and writes it to the registry. Carrying it out is left to the engine
// leader.
package machines
