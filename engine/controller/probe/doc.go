// Package probe is the controller that asks machines for the paths, devices and programs that units need.
package probe
