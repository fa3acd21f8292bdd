// Package probe is the controller that asks machines for the paths and devices that units need.
package probe
