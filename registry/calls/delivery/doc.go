// Package delivery is the protocol between clusterd and clusterd-notify: one [Request] on standard
// input, and one [Result] on standard output, both in JSON.
package delivery
