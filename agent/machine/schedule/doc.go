// Package schedule lets a timer continue where it stood, on another machine or after a reboot.
//
// systemd counts a timer's spans from events on its own machine, and forgets all but one stamp
// when the timer stops. [Tracker] follows those events for the cluster. [Resume] turns them
// into a stamp and a drop-in with absolute times, from which systemd goes on by itself.
//
// The engine carries the state from machine to machine; package agent starts and stops timers.
package schedule
