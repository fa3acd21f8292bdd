// Package edits finds the files of a directory that were edited after a volume was filled from it.
//
// Nothing is recorded. A volume gets its files with their times, and whatever changes or deletes
// them there leaves a later time. So the machine names the files that are older in the volume,
// with [Compare], and the client drops those whose content is the same, with [Older.Differs].
package edits
