// Package usagehistory keeps a day of CPU and memory for the units of one machine, in memory.
//
// A [Recorder] reads the units' counters every 10 seconds. It keeps these samples for an hour, and
// then merges them into one for each 5 minutes. All times come from the monotonic clock, so
// setting the clock causes no gap and no spike.
//
// A merged sample keeps the mean and the peak. A unit's samples outlast its restart, move or destruction, and take at
// most 18 KiB. The CPU time between the last reading and a restart is missed, so a crash loop shows too little.
//
// Reading cgroups is left to package tools, and asking all machines to package usages.
package usagehistory
