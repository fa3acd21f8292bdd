// Package past keeps a day of CPU and memory for the units of one machine, in memory.
//
// A [Recorder] reads the units' counters every 10 seconds. It keeps these samples for an hour, and
// then merges them into one for each 5 minutes. All times come from the monotonic clock, so
// setting the clock causes no gap and no spike.
//
// Reading cgroups is left to package tools, and asking all machines to package usages.
package past
