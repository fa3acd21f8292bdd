// Command nsrun-output reads what a machine's containers print and brings it to
// where their units' output goes. systemd starts it, for nsrun-output.socket; nsrun
// sets that up when it needs it.
//
// nsrun-output.socket holds the service's state across restarts, so it refuses to be stopped. An upgrade of
// the service takes effect when the next container starts. A package can ship the two units instead:
// nsrun-output setup writes them to /run/systemd/system.
package main
