// Package calls declares the API calls that machines make to each other. Unlike package
// registry/api it is not public, so its names may change. The packages below it declare the calls
// of one subject each.
package calls
