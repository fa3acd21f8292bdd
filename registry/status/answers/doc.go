// Package answers has the read-only API calls that need only a [status.Snapshot]. The API server and a
// saved cluster use the same functions, so both give the same response.
package answers
