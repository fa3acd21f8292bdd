// Package rpc declares and makes the API calls that are not part of the public client.
//
// [Call] is [api.Call] without methods. The compiler makes all methods of a generic type again in
// each package that sees an instance of it, but makes a generic function only where it is called.
// With hundreds of calls, that is a large part of the build. So add no method to Call.
package rpc
