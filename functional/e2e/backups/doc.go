// Package backups tests the backups of volumes and applications, their repositories, and restores.
package backups
