// Package turns limits how many labs run at once, over all test programs of a run.
//
// Each subject in functional/e2e is a program of its own. The suite starts them together, and serves
// one queue for all, so a place that a test frees goes to the next test of any program. A program
// that plain go test starts serves a queue for itself.
//
// A turn is a connection to the queue's socket. The client sends its [Kind], and gets one byte when
// it stands in line, and another when its turn has come. The turn ends with the connection, so a
// program that crashes keeps no place.
package turns
