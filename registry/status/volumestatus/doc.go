// Package volumestatus describes the data of a [status.Snapshot], and says what to do about its problems.
//
// [Volumes] lists volumes, and [Data] finds those that are lost or split. [Replication], [Confirmations],
// [Exposures] and [Backups] each describe one aspect of datasets, which are volumes that are replicated
// together. [Operations] are the moves, imports and restores. Package replica of the engine elects primaries;
// this package only reports.
package volumestatus
