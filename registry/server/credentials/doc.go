// Package credentials answers the calls of package credential. It chooses the machines that try a
// credential, and only such as may have it anyway.
package credentials
