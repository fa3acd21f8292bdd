// Package session declares how people log in to the published web page.
//
// A person's own client asks for a one-time code with [LinkCall]. The unit that serves the page has no
// rights: on the socket [SocketName] it trades the code for a token, and presents that with each call.
//
// Package sessions below registry/server answers these calls.
package session
