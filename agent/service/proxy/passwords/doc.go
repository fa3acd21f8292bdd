// Package passwords verifies the passwords of requests with bounded memory and CPU time.
//
// A [Checker] computes one hash at a time, and rests as long as it has worked. Clients take turns,
// and each has an allowance of wrong guesses. A password that a client has proved is cached, and
// passes all of these limits. Package htpasswd has the hashes, and package accessrule the HTTP.
package passwords
