// Package sshhost runs scripts as root on a machine, through the user's own ssh.
//
// A [Shell] is one login. All scripts and their input go through its standard input, so the
// user answers each prompt once, a firewall that limits logins counts one, and the login shell
// only has to start sh. [Probe] describes the machine, and [Install] installs a package.
//
// The caller decides what to change.
package sshhost
