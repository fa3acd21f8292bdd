// Package failover tests that units outlast faults of machines and of clusterd, and that a fenced
// unit never runs twice.
package failover
