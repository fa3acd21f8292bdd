// Package calendar gives a lab's programs another date, without a hook in them and without the host's clock.
//
// make shifted-programs links the programs with a package time whose Now adds the seconds in a file. Every process
// maps that file, so all machines change their date at the same instant, while they run.
//
// Only the date changes. Timers and leases use the monotonic clock, and a step of a month fires no hourly timer.
// systemd, the journal, restic and the times of files keep the host's date.
//
// So a calendar begins in the past, and never passes today. What those others date then looks new: nothing expires
// by the time of a file. With a date in the future, a file that is being written would look abandoned, and each
// report of systemd would look older than the change that it is to confirm.
package calendar
