// Package firewall has the one table of the ports that a machine's firewall must open, and
// writes it in the terms of each firewall: as a ufw profile, as a firewalld service, and as
// commands for the administrator.
//
// It changes no firewall. The rules that containers need are package bridge's job.
package firewall
