// Package jobs lets real engines and agents run jobs and timers on machines that are drained,
// cut off from power and rebooted, and checks that each job and each due run did its work once.
//
// The registry is in memory, the service manager is a model of what systemd does with oneshots
// and timers, and time is the test's. There is nothing here but those tests.
package jobs
