// Package networkcmd has the command network, which shows overlay networks and probes their tunnels.
package networkcmd
