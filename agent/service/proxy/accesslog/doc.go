// Package accesslog writes one line for each request, and never makes a request wait.
//
// Lines are collected in memory, and written by [Log.Run]. They are dropped and counted when the
// journal is slow, and above a rate that stays below the rate limit in the proxy's unit, so that
// journald doesn't suppress the proxy's other messages. Queries are left out: they may hold tokens.
package accesslog
