// Package networks tells machines and operators about overlay networks.
//
// A [Directory] indexes the registry's copy as it changes. For each network that a machine
// follows, it keeps an [overlay.View] up to date, encodes it once, and wakes that network's
// machines if it differs. What machines have written is checked before it enters a view.
//
// Which instance gets calls is decided in package status, and addresses are given out by the leader.
package networks
