// Package unitcgroup finds the cgroups of systemd's units in the unified hierarchy, without asking systemd.
package unitcgroup
