// Package labcmd has the command lab, which boots machines on this host. Package functional/lab
// does the work.
package labcmd
