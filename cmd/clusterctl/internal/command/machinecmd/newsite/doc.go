// Package newsite turns a restored registry into a working site, for machine add --restore.
//
// [Flags] reads the user's two files. After package enroll has restored the registry, [Site.Finish]
// restores the volumes, prints the DNS records, and continues the backups. Each step first asks the
// cluster what is missing, so a repeated command never replaces data that is in use again.
package newsite
