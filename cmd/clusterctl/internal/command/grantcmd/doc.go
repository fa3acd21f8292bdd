// Package grantcmd has the command grant, which gives ports, volumes, secrets and hosts to a set of
// units, and limits its memory and CPU.
package grantcmd
