// Package changes answers the calls that change units, or verify their files, and writes their entries
// in the audit log.
//
// Package registry/apps/apply validates and writes the changes.
package changes
