// Package receivers answers the calls about receivers of notifications. It sends only test
// messages; package engine/task/notify sends the others.
package receivers
