// Package executable finds the program that a machine must already have for a service to start.
//
// Placement keeps the service off machines without that program, so a wrong answer can prevent a
// failover. [Of] therefore names no program that the start itself may provide, and none that
// systemd looks for in another file system than the machine's.
package executable
