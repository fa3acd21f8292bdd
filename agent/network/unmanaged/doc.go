// Package unmanaged tells systemd-networkd and NetworkManager to leave our links alone.
//
// With a wide match such as Name=*, they would take each container's link off its bridge, and
// remove our addresses. The files are below /run, so that they don't depend on how the programs
// were installed, and are gone after a reboot.
package unmanaged
