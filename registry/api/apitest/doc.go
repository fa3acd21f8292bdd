// Package apitest has values of the API's types that the tests of several packages use.
package apitest
