// Package volume is the controller that tells placement where data is, and keeps the records of
// replicated volumes and their backups. Package replica is its pure planner.
package volume
