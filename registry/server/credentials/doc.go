// Package credentials answers the calls that try credentials. It chooses the machines for a
// credential, and only such as may have it anyway.
package credentials
