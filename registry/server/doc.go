// Package server serves the API over HTTP, on every machine: it listens, finds out who calls,
// checks the caller's rights, and writes the audit log. A control machine answers from its
// copy of the registry; any other forwards calls to one.
//
// The answers are left to the packages below this one, one for each subject. To add a call,
// declare an [rpc.Call], return it with its handler from the Routes of its subject's package
// (see package handler), and add a new subject to the list in routes.go.
package server
