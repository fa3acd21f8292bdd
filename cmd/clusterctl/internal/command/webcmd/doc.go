// Package webcmd is the command web, which serves the page of package web.
//
// The browser gets the link in a file that only the user can read, so that the link does not show in ps.
// The page refuses requests with another Host or from another origin, so localhost does not work in place
// of 127.0.0.1, and a forwarded port must keep its number.
package webcmd
