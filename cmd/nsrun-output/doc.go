// Command nsrun-output reads what a machine's containers print and brings it to
// where their units' output goes. systemd starts it, for nsrun-output.socket; nsrun
// sets that up when it needs it.
package main
